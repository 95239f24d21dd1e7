// SPDX-License-Identifier: Apache-2.0
/**
 * Peer process for router-discovery.test.ts, in a separate network namespace. Prints the neighbors on an interface
 * whenever they change.
 */
import { systemClock } from '../../../src/lib/clock.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { createRouterDiscovery } from '../../../src/os/router-discovery.ts'

const [, , name = ''] = process.argv
const links = startLinkMonitor()
const routers = createRouterDiscovery({
  links,
  clock: systemClock,
  random: Math.random,
  onError: (error) => console.error(error.message),
})
routers.onChange(() => console.log(routers.listRouters(name).join(' ') || 'nobody'))
routers.watch([name])
console.log('ready')
process.stdin.resume().on('end', () => process.exit(0))
