module labs

go 1.19
