package main

// EECS 491 keeps a student's fields in structs of their own. Since 2025, a channel ends each server.
//
//lab:if viewservice,pbservice ^type (View|PB)ServerImpl struct|^func StartServer\([^)]{0,200}<-chan\b
//lab:edition eecs491
