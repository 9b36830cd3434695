package shardmaster

import "sort"

// after returns the configuration that follows c by this change. It returns false if nothing changes (rule A7).
func (c Config) after(change ChangeArgs) (Config, bool) {
	_, exists := c.Groups[change.GID]
	next := c.successor()
	switch {
	case change.Kind == Join && !exists && change.GID != Nobody:
		next.Groups[change.GID] = change.Servers
		next.balance()
	case change.Kind == Leave && exists:
		delete(next.Groups, change.GID)
		next.balance()
	case change.Kind == Move && exists && c.hasShard(change.Shard) && c.Shards[change.Shard] != change.GID:
		next.Shards[change.Shard] = change.GID
	default:
		return c, false
	}
	return next, true
}

func (c Config) hasShard(shard int) bool {
	return 0 <= shard && shard < len(c.Shards)
}

// successor returns a copy of c with the next number, and with a slice and a map of its own.
func (c Config) successor() Config {
	next := Config{Num: c.Num + 1, Shards: append([]int64(nil), c.Shards...), Groups: map[int64][]string{}}
	for gid, servers := range c.Groups {
		next.Groups[gid] = servers
	}
	return next
}

// balance divides the shards evenly with the fewest moves: each group keeps as many of its shards as its share allows.
func (c *Config) balance() {
	gids := c.groupsByLoad()
	room := shares(gids, len(c.Shards))
	var free []int
	for shard, gid := range c.Shards {
		if room[gid] > 0 {
			room[gid]--
		} else {
			c.Shards[shard] = Nobody
			free = append(free, shard)
		}
	}
	for _, gid := range gids {
		for _, shard := range free[:room[gid]] {
			c.Shards[shard] = gid
		}
		free = free[room[gid]:]
	}
}

// groupsByLoad returns the groups, those with the most shards first. Their numbers break ties, so that all masters get
// the same order (rule A6).
func (c Config) groupsByLoad() []int64 {
	load := map[int64]int{}
	for _, gid := range c.Shards {
		load[gid]++
	}
	var gids []int64
	for gid := range c.Groups {
		gids = append(gids, gid)
	}
	sort.Slice(gids, func(i, j int) bool {
		a, b := gids[i], gids[j]
		return load[a] > load[b] || load[a] == load[b] && a < b
	})
	return gids
}

// shares returns how many shards each group should have. The first groups get the remainder, because they are the most
// likely to have that many already.
func shares(gids []int64, shards int) map[int64]int {
	share := map[int64]int{}
	for i, gid := range gids {
		share[gid] = shards / len(gids)
		if i < shards%len(gids) {
			share[gid]++
		}
	}
	return share
}
