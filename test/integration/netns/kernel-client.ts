// SPDX-License-Identifier: Apache-2.0
/** Host in a separate network namespace whose kernel acts as the ARP and NDP client. Create it before its veth pair. */
import { execFileSync, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { buildUnshareCommand, runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { cleanUps } from './responder-fixture.ts'

export class KernelClient {
  readonly #pid: () => string

  constructor(pid: () => string) {
    this.#pid = pid
  }

  static async create(): Promise<KernelClient> {
    const [executable, args] = buildUnshareCommand(['sleep', '120'])
    const holder = spawn(executable, args, { stdio: 'ignore' })
    cleanUps.push(() => holder.kill('SIGKILL'))
    const pid = () => readFileSync(`/proc/${holder.pid}/task/${holder.pid}/children`, 'utf8').trim()
    await waitUntil(() => pid() !== '', 'the client')
    return new KernelClient(pid)
  }

  /**
   * Moves an interface into the client's namespace and brings it up with the addresses, skipping duplicate address
   * detection.
   */
  adoptInterface(name: string, ...addresses: readonly string[]): void {
    runIp('link', 'set', name, 'netns', this.#pid())
    this.run('sysctl', '-qw', `net.ipv6.conf.${name}.disable_ipv6=0`, `net.ipv6.conf.${name}.router_solicitations=0`)
    for (const address of addresses) {
      this.run('ip', 'address', 'add', address, 'dev', name, ...(address.includes(':') ? ['nodad'] : []))
    }
    this.run('ip', 'link', 'set', name, 'up')
  }

  /** Runs a command in the client's namespace and returns its output. Throws if it fails. */
  run(...command: readonly string[]): string {
    return execFileSync('nsenter', this.buildNsenterArgs(...command), { encoding: 'utf8' })
  }

  /** Returns the `nsenter` arguments that run a command in the client's namespace. */
  buildNsenterArgs(...command: readonly string[]): string[] {
    return ['-n', '-t', this.#pid(), ...command]
  }

  /** Returns the client's neighbor entry for an address, as `ip neigh` prints it. */
  showNeighbor(address: string): string {
    return this.run('ip', 'neigh', 'show', address)
  }
}
