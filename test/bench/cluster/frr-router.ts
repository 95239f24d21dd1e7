// SPDX-License-Identifier: Apache-2.0
/**
 * Runs FRR's bgpd as the router at the far end of the benchmark's veth pair. FRR needs more CPU time per route than BIRD,
 * so it reveals more contention.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readlinkSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { withParentDeathSignal } from '../../framework/apiserver/child-process.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'

export const ROUTER_ASN = 64_501
export const LOCAL_ASN = 64_500

/** The far end of the veth pair that test/bench/cluster/run-in-netns creates. */
const ROUTER_INTERFACE = 'nowhere'
const NODE_INTERFACE = 'node0'
/** A response on the vty socket ends with three NUL bytes and a status. */
const TERMINATOR = '\0\0\0'

/** The two addresses of a BGP session. */
type SessionAddresses = Readonly<{ router: string; node: string }>

export class FrrRouter {
  readonly #process: ChildProcess
  readonly #vty: Socket

  constructor(process: ChildProcess, vty: Socket) {
    this.#process = process
    this.#vty = vty
  }

  static async start(sessions: readonly SessionAddresses[]): Promise<FrrRouter> {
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
    await waitUntil(() => existsSync(vtyPath), 'the vty socket of bgpd')
    const vty = connect(vtyPath).setEncoding('utf8')
    await once(vty, 'connect')
    return new FrrRouter(bgpd, vty)
  }

  /** Returns the number of received routes, summed over all sessions. */
  async countRoutes(): Promise<number> {
    const received = Array.from((await this.#readSummary()).matchAll(/"pfxRcd":\s*(\d+)/g), ([, count]) =>
      Number(count),
    )
    return received.reduce((sum, count) => sum + count, 0)
  }

  async countSessions(): Promise<number> {
    return (await this.#readSummary()).match(/"state":\s*"Established"/g)?.length ?? 0
  }

  async stop(): Promise<void> {
    this.#vty.destroy()
    this.#process.kill()
    await once(this.#process, 'exit')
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

/**
 * Runs a shell command in a new network namespace, which gets the far end of the veth pair and the router addresses.
 */
async function spawnRouter(command: string, sessions: readonly SessionAddresses[]): Promise<ChildProcess> {
  const script = `read go && exec ${command}`
  const [executable = '', ...rest] = withParentDeathSignal(['unshare', '--net', 'sh', '-c', script])
  const router = spawn(executable, rest, { stdio: ['pipe', 'ignore', 'inherit'] })
  const pid = String(router.pid)
  await waitUntil(
    () => readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net'),
    'a new network namespace',
  )
  if (await isLinkMissing()) await createLink() // The veth pair was destroyed with the namespace of an earlier run.
  await run(['ip', 'link', 'set', ROUTER_INTERFACE, 'netns', pid])
  const nsenter = ['nsenter', '-t', pid, '-n']
  for (const address of new Set(sessions.map(({ router: routerAddress }) => routerAddress))) {
    await run([...nsenter, 'ip', 'address', 'add', `${address}/24`, 'dev', ROUTER_INTERFACE])
  }
  await run([...nsenter, 'ip', 'link', 'set', ROUTER_INTERFACE, 'up'])
  router.stdin?.write('go\n')
  return router
}

async function isLinkMissing(): Promise<boolean> {
  return !(await run(['ip', '-o', 'link', 'show'])).includes(` ${ROUTER_INTERFACE}@`)
}

/** Creates the veth pair in the same way as test/bench/cluster/run-in-netns. */
async function createLink(): Promise<void> {
  await run(['ip', 'link', 'add', NODE_INTERFACE, 'type', 'veth', 'peer', 'name', ROUTER_INTERFACE])
  await run(['ip', 'address', 'add', '192.168.1.11/24', 'dev', NODE_INTERFACE])
  await run(['ip', 'link', 'set', NODE_INTERFACE, 'up'])
}
