module app

go 1.26.0

require github.com/IBM/sarama v1.62.0
