// SPDX-License-Identifier: Apache-2.0
/** Runs unbound as the client's recursive DNS resolver, like that of a company or ISP. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LoggedProcess } from '../netns/logged-process.ts'
import type { NetnsHost } from '../netns/netns-host.ts'

/**
 * Starts unbound on the host with `servers` as the zone's authoritative name servers, and waits until it serves
 * queries.
 */
export async function startResolver(
  host: NetnsHost,
  { zone, servers, directory }: Readonly<{ zone: string; servers: readonly string[]; directory: string }>,
): Promise<LoggedProcess> {
  const file = join(directory, 'unbound.conf')
  const lines = [
    'server:',
    '  interface: 127.0.0.1',
    '  do-daemonize: no',
    '  use-syslog: no',
    '  logfile: ""',
    '  chroot: ""',
    '  username: ""',
    `  directory: "${directory}"`,
    `  pidfile: "${join(directory, 'unbound.pid')}"`,
    '  module-config: "iterator"',
    '  do-not-query-localhost: no',
    'remote-control:',
    '  control-enable: no',
    'stub-zone:',
    `  name: "${zone}"`,
    ...servers.map((server) => `  stub-addr: ${server}`),
  ]

  writeFileSync(file, `${lines.join('\n')}\n`)

  const unbound = new LoggedProcess({ name: 'resolver', host, command: ['unbound', '-d', '-v', '-c', file] }, directory)
  await unbound.waitForLog('start of service')
  return unbound
}
