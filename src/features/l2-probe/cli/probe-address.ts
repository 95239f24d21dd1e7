// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb probe-address`, which runs a TCP probe from this machine and reports the longest outage. */

import { createUsageError, formatJsonOutput } from '../../../cli/exit-codes-and-output.ts'
import { probeTcpEndpoint } from '../../../daemon/tcp-probe/tcp-probe.ts'
import { formatTcpProbeResult } from '../../../findings/tcp-probe-result.ts'
import { writeTerminalSafeOutput } from '../../../lib/terminal-escape.ts'
import { type Ip, parseIp } from '../../../net/ip.ts'
import { startLinkMonitor } from '../../../os/link-monitor.ts'

/**
 * Flags of `probe-address`: `for` is the duration in seconds, `every` is the interval between attempts in milliseconds,
 * and `output` is `json` for a TcpProbeResult instead of a line of text.
 */
export type ProbeOptions = Readonly<{ for: number; every: number; output?: string }>

/** Runs `metallb probe-address`. Throws an OperationalError if no attempt succeeds. */
export async function main(endpoint: string, options: ProbeOptions): Promise<void> {
  const target = parseEndpoint(endpoint)

  const monitor = startLinkMonitor()
  const links = monitor.list()
  monitor.close()

  const result = await probeTcpEndpoint({
    ...target,
    durationMs: options.for * 1000,
    intervalMs: options.every,
    links,
    excludeInterfaces: [],
  })
  writeTerminalSafeOutput(options.output === 'json' ? formatJsonOutput(result) : `${formatTcpProbeResult(result)}\n`)
}

function parseEndpoint(endpoint: string): Readonly<{ ip: Ip; port: number }> {
  const [, address = '', port = ''] = /^(.+):(\d+)$/.exec(endpoint) ?? []
  const ip = parseIp(address)
  if (ip?.family !== 'ipv4' || Number(port) < 1 || Number(port) > 65_535) {
    throw createUsageError(`invalid endpoint ${endpoint}: expected an IPv4 address and port, such as 192.0.2.1:80`)
  }
  return { ip, port: Number(port) }
}
