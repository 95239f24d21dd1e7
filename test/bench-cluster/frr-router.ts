// SPDX-License-Identifier: Apache-2.0
/** Runs FRR's bgpd instead of BIRD. FRR needs more CPU time per route, so it reveals contention that BIRD hides. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { until } from '../../lab/wait.ts'
import { type Ends, OWN_ASN, ROUTER_ASN, Router, spawnRouter } from './router.ts'

/** A response on the vty socket ends with three NUL bytes and a status. */
const TERMINATOR = '\0\0\0'

export class FrrRouter extends Router {
  readonly #vty: Socket

  constructor(process: ChildProcess, vty: Socket) {
    super(process, { ask: (command) => runVtyCommand(vty, command), close: () => void vty.destroy() })
    this.#vty = vty
  }

  static override async start(sessions: readonly Ends[]): Promise<FrrRouter> {
    const directory = scratchDirectory('frr')
    const [config, vtyPath] = [join(directory, 'bgpd.conf'), join(directory, 'bgpd.vty')]
    const neighbors = sessions.flatMap(({ node }) =>
      [`remote-as ${OWN_ASN}`, 'passive'].map((line) => ` neighbor ${node} ${line}`),
    )
    const lines = [
      `router bgp ${ROUTER_ASN}`,
      ' bgp router-id 192.168.1.1',
      ' no bgp ebgp-requires-policy',
      ...neighbors,
      '',
    ]
    writeFileSync(config, lines.join('\n'))
    const files = `-f ${config} -i ${directory}/bgpd.pid --vty_socket ${directory}`
    const bgpd = await spawnRouter(`/usr/lib/frr/bgpd -S -n -Z -P 0 ${files}`, sessions)
    await until(
      () => existsSync(vtyPath) || undefined,
      () => 'bgpd did not open its vty socket',
    )
    const vty = connect(vtyPath).setEncoding('utf8')
    await once(vty, 'connect')
    return new FrrRouter(bgpd, vty)
  }

  override async counts(): Promise<{ routes: number; networks: number }> {
    const received = Array.from((await this.#readSummary()).matchAll(/"pfxRcd":\s*(\d+)/g), ([, count]) =>
      Number(count),
    )
    return { routes: received.reduce((sum, count) => sum + count, 0), networks: Math.max(0, ...received) }
  }

  override async sessions(): Promise<number> {
    return (await this.#readSummary()).match(/"state":\s*"Established"/g)?.length ?? 0
  }

  async #readSummary(): Promise<string> {
    return await runVtyCommand(this.#vty, 'show bgp ipv4 unicast summary json')
  }
}

/**
 * Runs a command over the vty socket directly, because starting vtysh for each poll would cost more than the work being
 * measured.
 */
async function runVtyCommand(vty: Socket, command: string): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>()
  let response = ''
  const onData = (text: string) => {
    response += text
    if (response.slice(-4, -1) === TERMINATOR) resolve(response.slice(0, -4))
  }
  vty.on('data', onData).write(`${command}\0`)
  return await promise.finally(() => vty.off('data', onData))
}
