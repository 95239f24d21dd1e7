// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that emulates each router of router-quirks-table.ts on a separate port. Its argument is the node's
 * address.
 */
import { formatIp } from '../../../src/net/ip.ts'
import { formatCidr } from '../../../src/net/prefix.ts'
import { createBgpSocketFactory } from '../../../src/os/bgp-sockets.ts'
import { type QuirkyRouterEvent, runQuirkyRouter } from '../../framework/builders/bgp/quirky-router.ts'
import { EMULATED_ROUTERS, FIRST_PORT, PASSWORD } from './router-quirks-table.ts'

function formatEvent(event: QuirkyRouterEvent): readonly string[] {
  if (event.type === 'error') return [`error ${event.text}`]
  if (event.type !== 'update') return [event.type]
  const { reach, attributes } = event.update
  const path = attributes.asPath?.flatMap(({ asns }) => asns).join()
  const communities = attributes.communities?.map((community) => `${community >>> 16}:${community & 0xffff}`).join()
  return reach.flatMap(({ prefixes, nextHops }) =>
    prefixes.map((prefix) => `route ${formatCidr(prefix)} ${nextHops.map(formatIp).join()} ${path} ${communities}`),
  )
}

for (const [index, { name, quirks }] of EMULATED_ROUTERS.entries()) {
  const printEvent = (event: QuirkyRouterEvent) =>
    formatEvent(event).forEach((line) => process.stdout.write(`${name} ${line}\n`))
  await createBgpSocketFactory().listen({
    local: { address: '0.0.0.0', port: FIRST_PORT + index },
    peers: new Map([[process.argv[2] ?? '', { md5: PASSWORD }]]),
    onStream: (stream) => runQuirkyRouter(stream, quirks, printEvent),
    onError: (error) => process.stderr.write(`${error.message}\n`),
  })
}
process.stdout.write('ready\n')
