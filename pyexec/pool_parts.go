package pyexec

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/fsnotify/fsnotify"
)

// newPool returns a pool with its parts connected, and without fork servers.
func newPool(cfg Config, area workdir.Area, own *codebase) *Pool {
	p := &Pool{openGroups: confine.OpenGroups, pauseLimit: PauseLimit}
	p.common = common{
		cfg:       cfg,
		log:       cfg.Logger,
		afterFunc: func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
		warned:    map[string]bool{},
	}
	p.table = executionTable{
		common:          &p.common,
		executions:      map[string]*execution{},
		running:         map[*execution]*executor{},
		pausedExecutors: map[*executor]bool{},
	}
	p.supervision = supervision{
		common: &p.common,
		table:  &p.table,
	}
	p.dirs = directories{
		common: &p.common,
		area:   area,
		work:   workdir.Pool{Root: area.Dir, Area: area},
		temps:  workdir.Pool{Area: area},
	}
	p.cgroups = cgroups{
		common: &p.common,
	}
	p.codebases = codebases{
		common:   &p.common,
		own:      own,
		deployed: map[string]*codebase{},
	}
	p.shared = sharedProcesses{
		common:       &p.common,
		table:        &p.table,
		supervision:  &p.supervision,
		stuckTimeout: stuckTimeout,
	}
	p.reuse = reusePool{
		common:            &p.common,
		table:             &p.table,
		shared:            &p.shared,
		idleTimeout:       idleTimeout,
		excessIdleTimeout: excessIdleTimeout,
	}
	p.warm = warmGroups{
		common:     &p.common,
		table:      &p.table,
		reuse:      &p.reuse,
		dispatcher: &p.dispatcher,
		byKey:      map[reuseKey]*warmGroup{},
	}
	p.servers = forkServers{
		common:         &p.common,
		table:          &p.table,
		supervision:    &p.supervision,
		codebases:      &p.codebases,
		shared:         &p.shared,
		reuse:          &p.reuse,
		dispatcher:     &p.dispatcher,
		byKey:          map[serverKey]*forkServer{},
		serverChange:   sync.NewCond(&p.mu),
		preloadTimeout: cfg.DiscoverTimeout,
	}
	p.renewal = serverRenewal{
		common:      &p.common,
		table:       &p.table,
		supervision: &p.supervision,
		reuse:       &p.reuse,
		servers:     &p.servers,
		dispatcher:  &p.dispatcher,
	}
	p.services = services{
		common:      &p.common,
		table:       &p.table,
		supervision: &p.supervision,
		dirs:        &p.dirs,
		cgroups:     &p.cgroups,
		dispatcher:  &p.dispatcher,
	}
	p.starter = starter{
		common:      &p.common,
		table:       &p.table,
		supervision: &p.supervision,
		dirs:        &p.dirs,
		codebases:   &p.codebases,
		servers:     &p.servers,
		services:    &p.services,
		dispatcher:  &p.dispatcher,
	}
	p.dispatcher = dispatcher{
		common:      &p.common,
		table:       &p.table,
		supervision: &p.supervision,
		codebases:   &p.codebases,
		shared:      &p.shared,
		reuse:       &p.reuse,
		warm:        &p.warm,
		servers:     &p.servers,
		renewal:     &p.renewal,
		starter:     &p.starter,
	}
	p.importer = importer{
		common:      &p.common,
		supervision: &p.supervision,
		dirs:        &p.dirs,
		slowImport:  slowImportThreshold,
	}
	p.Catalog = Catalog{
		common:      &p.common,
		table:       &p.table,
		supervision: &p.supervision,
		dirs:        &p.dirs,
		codebases:   &p.codebases,
		servers:     &p.servers,
		renewal:     &p.renewal,
		starter:     &p.starter,
		importer:    &p.importer,
	}
	p.Watcher = Watcher{
		common:       &p.common,
		codebases:    &p.codebases,
		catalog:      &p.Catalog,
		refreshes:    make(chan chan struct{}),
		newWatcher:   fsnotify.NewWatcher,
		scanInterval: scanInterval,
	}
	return p
}
