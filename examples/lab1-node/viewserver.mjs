// The server that runs the view service: it answers requests, and calls `tick` regularly.

import { DEAD_PINGS, PING_INTERVAL, TICKS_PER_PING, ViewService } from './view.mjs';

export async function viewserver(host) {
  const service = new ViewService();
  let logged = service.view;

  function logChange() {
    if (logged === service.view) return;
    logged = service.view;
    host.log(`view ${logged.viewnum}: primary ${logged.primary}, backup ${logged.backup || 'none'}`);
  }

  function currentView() {
    const { viewnum, primary, backup } = service.view;
    return [viewnum, primary, backup];
  }

  await host.serve({
    Ping({ me, viewnum }) {
      service.ping(me, viewnum);
      logChange();
      return currentView();
    },
    GetView: currentView,
  });
  setInterval(() => {
    service.tick();
    logChange();
  }, PING_INTERVAL / TICKS_PER_PING);
  // A test checks that dead servers use no memory. Without this, an idle Node would not collect its garbage in time.
  setInterval(() => globalThis.gc?.(), DEAD_PINGS * PING_INTERVAL);
}
