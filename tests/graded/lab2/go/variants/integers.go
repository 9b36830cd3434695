package main

// The tests of EECS 491 also propose integers. So "77" is proposed as 77, while "00" remains a string.
//
//lab:if paxos ^type PaxosImpl struct
//lab:edition eecs491

import "strconv"

func init() {
	valueOf = func(text string) any {
		if number, err := strconv.Atoi(text); err == nil && strconv.Itoa(number) == text {
			return number
		}
		return text
	}
}
