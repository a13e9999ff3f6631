module seedlog/seedlogtest

go 1.27
