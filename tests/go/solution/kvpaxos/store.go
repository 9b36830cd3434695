package kvpaxos

// A Store has keys and values, and executes each write at most once. Lab 3 uses one for each shard.
type Store struct {
	Values   map[string]string
	Executed map[int64]int64 // the duplicate table: the Seq of each client's newest Put or Append
}

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{Values: map[string]string{}, Executed: map[int64]int64{}}
}

// Apply executes op, unless it is a write that was executed before. It returns the result of a Get.
func (s *Store) Apply(op Op) string {
	if op.Kind == Get {
		return s.Values[op.Key] // a repeated Get may read again, so no replies need to be kept
	}
	if op.Seq > s.Executed[op.Client] {
		s.Executed[op.Client] = op.Seq
		if op.Kind == Put {
			s.Values[op.Key] = op.Value
		} else {
			s.Values[op.Key] += op.Value
		}
	}
	return ""
}
