// SPDX-License-Identifier: Apache-2.0
/**
 * Peer process for router-discovery-kernel.ts, in a separate network namespace. Prints the neighbors on an interface
 * whenever they change.
 */
import { systemClock } from '../../src/lib/clock.ts'
import { openLinks } from '../../src/os/links.ts'
import { openRouters } from '../../src/os/routers.ts'

const [, , name = ''] = process.argv
const links = openLinks()
const routers = openRouters({
  links,
  clock: systemClock,
  random: Math.random,
  onFault: (fault) => console.error(fault.message),
})
routers.onChange(() => console.log(routers.neighbours(name).join(' ') || 'nobody'))
routers.watch([name])
console.log('ready')
process.stdin.resume().on('end', () => process.exit(0))
