// SPDX-License-Identifier: Apache-2.0
/** Gives a node in a network namespace the nftables agent, and traffic for its speaker to count. */
import { join } from 'node:path'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { LoggedProcess } from '../../../framework/netns/logged-process.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { AGENT_BINARY, applyNftScript, buildNetnsCommand } from '../../../framework/nftables/conn-forwarding-fixture.ts'

/** Each request opens a new connection, and gets a response of this size. */
const RESPONSE_BYTES = 10_000
const SERVER = `require('http').createServer((_, response) => response.end('x'.repeat(${RESPONSE_BYTES}))).listen(8080, () => console.log('ready'))`

export class TrafficMetricsNode {
  readonly #node: string
  readonly #directory = createScratchDirectory('traffic')
  readonly #processes: LoggedProcess[] = []

  /** Starts the agent in the network namespace `node`. */
  constructor(node: string) {
    this.#node = node
    this.#start('agent', [AGENT_BINARY, `--socket=${join(this.#directory, 'socket')}`])
  }

  get speakerFlags(): readonly string[] {
    return ['--traffic-metrics', `--nftables-agent-socket=${join(this.#directory, 'socket')}`]
  }

  /**
   * Sends about ten requests a second from the host `client` through the node to port 80 of an IPv4
   * Service address. A DNAT rule stands in for kube-proxy, and a server on the node for a Pod.
   */
  async startTraffic({ nodeIp, serviceIp }: Readonly<{ nodeIp: string; serviceIp: string }>): Promise<void> {
    await this.#start('server', [process.execPath, '-e', SERVER]).waitForLog('ready')
    await applyNftScript(
      this.#node,
      `table ip proxy { chain services { type nat hook prerouting priority dstnat; ip daddr ${serviceIp} tcp dport 80 dnat to ${nodeIp}:8080; }; }`,
    )
    runIp('-n', 'client', 'route', 'replace', `${serviceIp}/32`, 'via', nodeIp)
    const client = `setInterval(() => require('http').get('http://${serviceIp}', { agent: false }, (response) => response.resume()).on('error', () => {}), 100)`
    this.#start('client', [process.execPath, '-e', client], 'client')
  }

  stop(): void {
    for (const child of this.#processes) child.signal('SIGKILL')
  }

  #start(name: string, command: readonly string[], host = this.#node): LoggedProcess {
    const child = new LoggedProcess({ name, command: buildNetnsCommand(host, ...command) }, this.#directory)
    this.#processes.push(child)
    return child
  }
}
