package viewservice

import (
	"sync"
	"time"
)

type guarded struct {
	sync.Mutex
	other sync.Mutex
	rw    sync.RWMutex
}

func (g *guarded) lock() { g.Lock() }

func (g *guarded) read() {
	g.rw.RLock()
	defer g.rw.RUnlock()
	time.Sleep(time.Millisecond)
}

// elsewhere runs a function in another goroutine, until it has ended or waits for long.
func elsewhere(function func()) {
	go function()
	time.Sleep(100 * time.Millisecond)
}

// Each of these functions ends up waiting for a mutex. The line that took it has the function's name as its comment.
var hangs = map[string]func(*guarded){
	"twice": func(g *guarded) {
		g.Lock()
		g.Unlock()
		g.Lock() // twice
		g.other.Lock()
		g.Lock()
	},
	"deferred": func(g *guarded) {
		g.Lock() // deferred
		defer g.Lock()
	},
	"holder has ended": func(g *guarded) {
		elsewhere(func() {
			g.Lock() // holder has ended
		})
		for i := 0; i < 500; i++ {
			g.read()
		}
		g.Lock()
	},
	"released by another": func(g *guarded) {
		for i := 0; i < 300; i++ {
			g.rw.RLock()
			go g.rw.RUnlock()
			time.Sleep(time.Millisecond)
		}
		g.rw.RLock() // released by another
		g.rw.Lock()
	},
	"helper": func(g *guarded) {
		g.lock() // helper
		g.lock()
	},
	"try": func(g *guarded) {
		g.TryLock() // try
		g.TryLock()
		g.Lock()
	},
	"try to read": func(g *guarded) {
		g.rw.TryRLock() // try to read
		g.rw.Lock()
	},
	"locker": func(g *guarded) {
		for _, locker := range []sync.Locker{g, g} {
			locker.Lock() // locker
		}
	},
	"writer": func(g *guarded) {
		g.rw.Lock() // writer
		g.read()
	},
	"one of the readers": func(g *guarded) {
		go g.read()
		time.Sleep(time.Microsecond)
		g.rw.RLocker().Lock() // one of the readers
		elsewhere(g.read)
		g.read()
		g.rw.Lock()
	},
	"reader behind a writer": func(g *guarded) {
		g.rw.RLock() // reader behind a writer
		elsewhere(func() { g.rw.Lock() })
		g.read()
	},
	"after a Wait": func(g *guarded) {
		changed := sync.NewCond(g)
		elsewhere(func() {
			g.Lock()
			changed.Wait() // after a Wait
		})
		elsewhere(changed.Signal)
		g.Lock()
	},
	"in a Wait": func(g *guarded) {
		changed := sync.NewCond(g)
		g.Lock()
		go func() {
			g.Lock() // in a Wait
			changed.Signal()
		}()
		changed.Wait()
	},
	"once": func(g *guarded) {
		var once sync.Once
		again := func() { once.Do(func() {}) }
		once.Do(again) // once
	},
}
