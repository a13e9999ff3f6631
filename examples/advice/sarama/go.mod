module app

go 1.27

require github.com/IBM/sarama v1.62.0
