package viewservice

// The tests know these lines by their comments.

func (vs *ViewServer) branch(n int) { // branch
	if n == 0 { // if
		vs.id = 0 // then
	} else if n == 1 { // else if
		vs.id = 1 // second
	} else { // else
		vs.id = 2 // third
	}
	switch n { // switch
	case 0: // case 0
		fallthrough // fallthrough
	case 1: // case 1
	default: // default
		return // return
	}
	select { // select
	case <-vs.queue: // receive
	default: // nothing
	}
}

func (vs *ViewServer) jump(n int) { // jump
outer:
	for i := 0; i < n; i++ { // for
		for range vs.seen { // range
			continue outer // continue
		}
		vs.id = 3 // skipped
	}
	goto end // goto
end:
	vs.id = sign(n) // last
}

// sign only compiles if its if statement still ends the function.
func sign(n int) int64 { // sign
	if n < 0 { // negative
		return -1
	} else if n > 0 { // positive
		return 1 // one
	} else {
		return 0
	}
}

func (vs *ViewServer) crash(int) { // crash
	vs.missing["a"] = 1 // nil map
	vs.id = 4           // after the panic
}

func (vs *ViewServer) loop(int) { // loop
	for vs.id != 0 { // forever
		vs.view.Viewnum++ // turn
	}
}
