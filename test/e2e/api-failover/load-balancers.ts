// SPDX-License-Identifier: Apache-2.0
/** Runs the two providers of the VIP that the failover tests compare: the control-plane speaker, and keepalived with HAProxy. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CONTROL_PLANE_STATUS_PATH, type ControlPlaneStatus } from '../../../src/features/control-plane/status.ts'
import { CONTROL_PLANE_PORTS } from '../../../src/model/node/control-plane.ts'
import { generateToken } from '../../framework/apiserver/credentials.ts'
import { buildControlPlaneCommands } from '../../framework/netns/control-plane-commands.ts'
import { API_PORT, type ControlPlaneNode, type Family, VIP, waitFor } from './cluster.ts'

export type LoadBalancer = Readonly<{
  address: string
  port: number
  /** Starts the programs that are not running on the node. */
  start(node: ControlPlaneNode): void
  stop(node: ControlPlaneNode): Promise<void>
  /** Waits until all nodes are healthy and use their preferred backends, and returns the owner of the VIP. */
  waitUntilSettled(): Promise<ControlPlaneNode>
}>

/** HAProxy runs on the same nodes as the API servers, so it needs another port. */
export const HAPROXY_PORT = 8443

const HAPROXY_STATS_PORT = 8404
const ACCOUNT_DIRECTORY = '/var/run/secrets/kubernetes.io/serviceaccount'
/** Mounts a directory where a Pod has its token, and runs a command. The sandbox has its own /run. */
const MOUNT_ACCOUNT = `mkdir -p ${ACCOUNT_DIRECTORY}; mount --bind "$0" ${ACCOUNT_DIRECTORY}; exec "$@"`
const KEY = generateToken()

export class ControlPlaneSpeakers implements LoadBalancer {
  readonly address: string
  readonly port: number
  readonly #nodes: readonly ControlPlaneNode[]
  readonly #family: Family

  constructor(nodes: readonly ControlPlaneNode[], family: Family, port: number = API_PORT) {
    this.address = VIP[family]
    this.port = port
    this.#nodes = nodes
    this.#family = family
  }

  /** Starts the speaker and the nftables agent, each with the capabilities of its container. */
  start(node: ControlPlaneNode, flags: readonly string[] = []): void {
    for (const directory of ['key', 'state', 'account']) mkdirSync(node.resolveFile(directory), { recursive: true })
    writeFileSync(join(node.resolveFile('key'), 'secretkey'), KEY, { mode: 0o600 })
    const commands = buildControlPlaneCommands({
      node: node.name,
      address: this.address,
      peers: this.#nodes.map(({ addresses }) => addresses[this.#family]),
      resolveFile: (name) => node.resolveFile(name),
      flags: [`--ports=${this.port}:${API_PORT}`, ...flags],
    })
    node.start('nftables-agent', commands['nftables-agent'])
    node.start('speaker', [
      'unshare',
      '--mount',
      'sh',
      '-ec',
      MOUNT_ACCOUNT,
      node.resolveFile('account'),
      ...commands.speaker,
    ])
  }

  /** Stops both programs at once, as the kubelet does. */
  async stop(node: ControlPlaneNode): Promise<void> {
    await Promise.all([node.stop('speaker'), node.stop('nftables-agent')])
  }

  /** Deletes the record that the node has held the VIP. */
  deleteState(node: ControlPlaneNode): void {
    rmSync(node.resolveFile('state'), { recursive: true, force: true })
  }

  async readStatus(node: ControlPlaneNode): Promise<ControlPlaneStatus> {
    const port = CONTROL_PLANE_PORTS.metrics
    const status: ControlPlaneStatus = JSON.parse(await fetchText(node, port, CONTROL_PLANE_STATUS_PATH))
    return status
  }

  /** Waits until the status of each of the nodes meets the condition. */
  async waitForStatus(
    expectation: string,
    condition: (status: ControlPlaneStatus) => boolean,
    nodes = this.#nodes,
  ): Promise<void> {
    const describeNode = async (node: ControlPlaneNode) =>
      `${await this.readStatus(node).then(JSON.stringify, String)}\n${node.describe('speaker')}\n${node.describe('nftables-agent')}`
    await waitFor(
      async () => (await Promise.all(nodes.map((node) => this.readStatus(node)))).every(condition),
      async () => `expected ${expectation}:\n${(await Promise.all(nodes.map(describeNode))).join('\n')}`,
    )
  }

  async waitUntilSettled(): Promise<ControlPlaneNode> {
    let owner: string | null = null
    await this.waitForStatus('that the nodes agree on the owner, and each uses its own API server', (status) => {
      if (status.node === this.#nodes[0]?.name) owner = status.owner
      return (
        status.phase === 'Active' &&
        status.members.length === this.#nodes.length &&
        owner !== null &&
        status.owner === owner &&
        status.backends.every(({ state }) => state === 'Ready' || state === 'AssumedReady') &&
        status.backends.some(({ node, isSelected }) => isSelected && node === status.node)
      )
    })
    return findNode(this.#nodes, owner)
  }
}

/**
 * Uses the timers and checks that kubeadm's "High Availability Considerations" give, and the programs' defaults for
 * everything else: VRRP advertisements every second, and a check of /healthz every 2 s that must fail three times.
 */
export class KeepalivedWithHaproxy implements LoadBalancer {
  readonly address = VIP.IPv4
  readonly port = HAPROXY_PORT
  readonly #nodes: readonly ControlPlaneNode[]

  constructor(nodes: readonly ControlPlaneNode[]) {
    this.#nodes = nodes
  }

  start(node: ControlPlaneNode): void {
    const [haproxy, keepalived] = [node.resolveFile('haproxy.cfg'), node.resolveFile('keepalived.conf')]
    writeFileSync(haproxy, this.#renderHaproxyConfig())
    writeFileSync(keepalived, this.#renderKeepalivedConfig(node === this.#nodes[0]))
    node.start('haproxy', ['haproxy', '-db', '-f', haproxy])
    const files = [`--use-file=${keepalived}`, `--pid=${keepalived}.pid`, `--vrrp_pid=${keepalived}.vrrp`]
    node.start('keepalived', ['keepalived', '--dont-fork', '--vrrp', '--log-console', '--no-syslog', ...files])
  }

  async stop(node: ControlPlaneNode): Promise<void> {
    await node.stop('keepalived')
    await node.stop('haproxy')
  }

  /** The first node has the highest priority, and takes the VIP back when it returns. */
  async waitUntilSettled(): Promise<ControlPlaneNode> {
    const isSettled = async (node: ControlPlaneNode, index: number) => {
      const hasVip = (await node.host.run(['ip', 'address', 'show', 'to', this.address])) !== ''
      const servers = (await fetchText(node, HAPROXY_STATS_PORT, '/;csv')).match(/^api-servers,cp\d,.*,UP,/gm)
      return hasVip === (index === 0) && servers?.length === this.#nodes.length
    }
    await waitFor(
      async () => (await Promise.all(this.#nodes.map(isSettled))).every(Boolean),
      () => this.#nodes.flatMap((node) => [node.describe('keepalived'), node.describe('haproxy')]).join('\n'),
    )
    return findNode(this.#nodes, 'cp1')
  }

  #renderKeepalivedConfig(isFirst: boolean): string {
    return `
      global_defs {
        script_user root
      }
      vrrp_script api {
        script "/usr/bin/curl --silent --fail --insecure --max-time 2 --output /dev/null https://localhost:${this.port}/healthz"
        interval 3
        fall 10
        rise 2
        weight -2
      }
      vrrp_instance api {
        interface eth0
        virtual_router_id 51
        state ${isFirst ? 'MASTER' : 'BACKUP'}
        priority ${isFirst ? 101 : 100}
        virtual_ipaddress {
          ${this.address}
        }
        track_script {
          api
        }
      }\n`
  }

  #renderHaproxyConfig(): string {
    const servers = this.#nodes.map(({ name, addresses }) => `server ${name} ${addresses.IPv4}:${API_PORT}`)
    return `
      global
        maxconn 2000
      defaults
        timeout connect 5s
        timeout check 10s
        timeout queue 20s
        timeout client 35s
        timeout server 35s
        retries 1
        option redispatch
      listen api-servers
        mode tcp
        bind :${this.port}
        balance roundrobin
        option httpchk
        http-check connect ssl
        http-check send meth GET uri /healthz
        http-check expect status 200
        default-server check verify none
        ${servers.join('\n')}
      listen stats
        mode http
        bind :${HAPROXY_STATS_PORT}
        stats uri /\n`
  }
}

async function fetchText(node: ControlPlaneNode, port: number, path: string): Promise<string> {
  const response = await fetch(`http://${node.addresses.IPv4}:${port}${path}`, { signal: AbortSignal.timeout(2000) })
  return await response.text()
}

function findNode(nodes: readonly ControlPlaneNode[], name: string | null): ControlPlaneNode {
  const found = nodes.find((node) => node.name === name)
  if (!found) throw new Error(`the owner of the VIP is ${name}, which is not a node`)
  return found
}
