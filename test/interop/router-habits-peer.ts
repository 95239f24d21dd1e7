// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that emulates each router of router-quirks-table.ts on a separate port. Its argument is the node's
 * address.
 */
import { formatIp } from '../../src/lib/ip.ts'
import { formatCidr } from '../../src/lib/prefix.ts'
import { openPeerSockets } from '../../src/os/peer-sockets.ts'
import { type Heard, playRouter } from '../bgp/odd-router.ts'
import { FIRST_PORT, PASSWORD, REPLAYED } from './router-habits-rows.ts'

function linesOf(heard: Heard): readonly string[] {
  if (heard.type === 'complaint') return [`complaint ${heard.text}`]
  if (heard.type !== 'update') return [heard.type]
  const { reach, attributes } = heard.update
  const path = attributes.asPath?.flatMap(({ asns }) => asns).join()
  const communities = attributes.communities?.map((one) => `${one >>> 16}:${one & 0xffff}`).join()
  return reach.flatMap(({ prefixes, nextHops }) =>
    prefixes.map((prefix) => `route ${formatCidr(prefix)} ${nextHops.map(formatIp).join()} ${path} ${communities}`),
  )
}

for (const [index, { name, habits }] of REPLAYED.entries()) {
  const hear = (heard: Heard) => linesOf(heard).forEach((line) => process.stdout.write(`${name} ${line}\n`))
  await openPeerSockets().listen({
    local: { address: '0.0.0.0', port: FIRST_PORT + index },
    peers: new Map([[process.argv[2] ?? '', { md5: PASSWORD }]]),
    onStream: (stream) => playRouter(stream, habits, hear),
    onFault: (fault) => process.stderr.write(`${fault.message}\n`),
  })
}
process.stdout.write('ready\n')
