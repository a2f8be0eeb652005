// A program that profiles itself with the public Go SDK; the test the_go_sdk_pushes builds and runs it.
module flamelake.test/goclient

go 1.27

require github.com/grafana/pyroscope-go v1.5.1

require (
	github.com/grafana/pyroscope-go/godeltaprof v0.1.13 // indirect
	github.com/klauspost/compress v1.20.2 // indirect
)
