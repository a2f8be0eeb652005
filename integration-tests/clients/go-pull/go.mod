module gopull

go 1.27
