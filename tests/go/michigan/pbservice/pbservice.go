// Package pbservice is a toy with the signatures of EECS 491. Get returns the clerk's name.
package pbservice

type Clerk struct{ name string }

func MakeClerk(views, name string) *Clerk {
	if name == "" {
		name = "nameless"
	}
	return &Clerk{name}
}

func StartServer(views, me string, term <-chan any) {}
func (ck *Clerk) Get(key string) string             { return ck.name }
func (*Clerk) Put(key, value string)                {}
func (*Clerk) Append(key, value string)             {}
