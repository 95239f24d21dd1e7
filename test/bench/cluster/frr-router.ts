// SPDX-License-Identifier: Apache-2.0
/** Runs FRR's bgpd instead of BIRD. FRR needs more CPU time per route, so it reveals contention that BIRD hides. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { BirdRouter, LOCAL_ASN, ROUTER_ASN, type SessionAddresses, spawnRouter } from './bird-router.ts'

/** A response on the vty socket ends with three NUL bytes and a status. */
const TERMINATOR = '\0\0\0'

export class FrrRouter extends BirdRouter {
  readonly #vty: Socket

  constructor(process: ChildProcess, vty: Socket) {
    super(process, { runCommand: (command) => runVtyCommand(vty, command), close: () => void vty.destroy() })
    this.#vty = vty
  }

  static override async start(sessions: readonly SessionAddresses[]): Promise<FrrRouter> {
    const directory = createScratchDirectory('frr')
    const [config, vtyPath] = [join(directory, 'bgpd.conf'), join(directory, 'bgpd.vty')]
    const neighbors = sessions.flatMap(({ node }) =>
      [`remote-as ${LOCAL_ASN}`, 'passive'].map((line) => ` neighbor ${node} ${line}`),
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
    await pollUntil(
      () => existsSync(vtyPath) || undefined,
      () => 'bgpd did not open its vty socket',
    )
    const vty = connect(vtyPath).setEncoding('utf8')
    await once(vty, 'connect')
    return new FrrRouter(bgpd, vty)
  }

  override async countRoutes(): Promise<{ routes: number; networks: number }> {
    const received = Array.from((await this.#readSummary()).matchAll(/"pfxRcd":\s*(\d+)/g), ([, count]) =>
      Number(count),
    )
    return { routes: received.reduce((sum, count) => sum + count, 0), networks: Math.max(0, ...received) }
  }

  override async countSessions(): Promise<number> {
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
