// SPDX-License-Identifier: Apache-2.0
/** Monitors a router's kernel route to an address, and records how many next hops it has over time. */
import assert from 'node:assert/strict'
import { createInterface } from 'node:readline'
import type { NetnsHost } from '../netns/netns-host.ts'

export class RouteMonitor {
  /** Each route change, with its time from performance.now() and the resulting number of next hops. */
  readonly changes: { atMs: number; count: number }[] = []

  /** Starts `ip monitor route` on a router. The process ends with the sandbox. */
  constructor(router: NetnsHost, ip: string) {
    const monitor = router.spawn(['ip', '-oneline', 'monitor', 'route'], 'pipe')
    assert(monitor.stdout)
    createInterface({ input: monitor.stdout }).on('line', (line) => {
      const [, deleted] = ROUTE.exec(line.replace(ip, 'ADDRESS')) ?? []
      if (deleted === undefined) return
      this.changes.push({ atMs: performance.now(), count: deleted === '' ? line.split(' via ').length - 1 : 0 })
    })
  }
}

const ROUTE = /^(Deleted |)ADDRESS /
