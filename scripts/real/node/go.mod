module flamelake.test/node

go 1.27
