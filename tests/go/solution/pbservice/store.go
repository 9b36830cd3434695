package pbservice

import "sort"

// partSize is the number of bytes at which a part of a transfer is full.
const partSize = 1 << 20

// A store is the data of one server.
type store struct {
	values   map[string]string
	executed map[int64]int64 // the duplicate table: the Seq of each client's newest Put or Append
}

func newStore() *store {
	return &store{values: map[string]string{}, executed: map[int64]int64{}}
}

// apply executes op, unless it is a write that was executed before. It returns the result of a Get.
func (s *store) apply(op Op) string {
	if op.Kind == Get {
		return s.values[op.Key] // a repeated Get may read again, because its clerk is still waiting
	}
	if op.Seq > s.executed[op.Client] {
		s.executed[op.Client] = op.Seq
		if op.Kind == Put {
			s.values[op.Key] = op.Value
		} else {
			s.values[op.Key] += op.Value
		}
	}
	return ""
}

// part returns a copy of the part of the data that begins after skip keys.
func (s *store) part(skip int) FetchReply {
	part := FetchReply{OK: true, Values: map[string]string{}, Executed: map[int64]int64{}}
	keys := s.sortedKeys()
	next := skip
	for size := 0; next < len(keys) && size < partSize; next++ {
		key := keys[next]
		part.Values[key] = s.values[key]
		size += len(key) + len(s.values[key])
	}
	if part.Last = next >= len(keys); part.Last {
		copyMap(part.Executed, s.executed)
	}
	return part
}

// add stores a part that was fetched.
func (s *store) add(part FetchReply) {
	copyMap(s.values, part.Values)
	copyMap(s.executed, part.Executed)
}

func (s *store) sortedKeys() []string {
	keys := make([]string, 0, len(s.values))
	for key := range s.values {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	return keys
}

func copyMap[K comparable, V any](to, from map[K]V) {
	for key, value := range from {
		to[key] = value
	}
}
