module example.edu/toy

go 1.19
