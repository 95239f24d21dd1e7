// SPDX-License-Identifier: Apache-2.0
/**
 * Provides an API server, a controller, two speakers, and two BIRD routers for each tenant on one link. It runs
 * `simulate --cluster` with the kubeconfig of the guide, and observes what the clients and the routers see.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { runSimulate } from '../../../../src/cli/simulate/main.ts'
import { BROADCAST_MAC, buildGratuitousArp, decodeArpFrame, encodeArpFrame } from '../../../../src/l2/arp.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import { parseIp } from '../../../../src/net/ip.ts'
import { getIngressIp } from '../../../framework/apiserver/controller-fixture.ts'
import { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { parseCodeBlocks } from '../../../framework/markdown-blocks.ts'
import { addHosts, buildNetwork } from '../../../framework/netns/bridge-network.ts'
import type { NetnsHost } from '../../../framework/netns/netns-host.ts'
import { EthernetTap, runIp } from '../../../framework/netns/network-namespace.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { getSandboxDirectory } from '../../../framework/netns/sandbox.ts'
import { readRepoFile } from '../../../framework/repo-files.ts'
import { BirdRouter } from '../../../framework/routers/bird.ts'
import { parseSimulateArgs } from '../../../framework/run-simulate.ts'
import { CONTROL_PLANE_ADDRESS, GuideClusterFixture } from '../guides/guide-fixture.ts'
import { CLUSTER_ASN, NODES, ROUTER_ASN, SOURCE_LABEL, type Tenant } from './tenant.ts'

const NODE_ADDRESSES = new Map<string, string>(NODES.map((node, index) => [node, `172.31.0.${11 + index}`]))
const CLIENT = { name: 'client', mac: '02:00:00:00:01:ff', address: '198.18.0.254' }
const SETTLE_TIMEOUT_MS = 60_000

/** What the cluster does. Routers are named by their addresses. */
export type Observation = Readonly<{
  /** The address of each LoadBalancer Service by `namespace/name`, or '' if it is pending. */
  addresses: ReadonlyMap<string, string>
  /** The addresses of Services for which ARP requests get a reply. */
  answered: ReadonlySet<string>
  routes: readonly Readonly<{ router: string; node: string; prefix: string }>[]
  /** The established sessions. `since` changes whenever a session is established again. */
  sessions: readonly Readonly<{ router: string; node: string; since: string }>[]
}>

/** The parts of the JSON output of `simulate` that the test reads. */
export type SimulateOutput = Readonly<{
  services: readonly Readonly<{
    namespace: string
    name: string
    ips: readonly string[]
    l2: readonly Readonly<{ ip: string }>[]
    bgp: readonly Readonly<{ node: string; peer: string; prefix: string }>[]
  }>[]
  disruptions: readonly Readonly<{ type: string; object: string; allowedBy: readonly string[] }>[]
  assumptions: readonly Readonly<{ code: string }>[]
}>

export class GateFixture {
  readonly cluster: GuideClusterFixture
  readonly #tenants: readonly Tenant[]
  readonly #routers = new Map<string, BirdRouter>()
  readonly #directory = createScratchDirectory('gate')
  readonly #tap = new EthernetTap('eth0', ['ip', 'netns', 'exec', CLIENT.name])

  constructor(cluster: GuideClusterFixture, tenants: readonly Tenant[]) {
    this.cluster = cluster
    this.#tenants = tenants
  }

  /** Starts everything in the sandbox of this process. The cluster has no configuration yet. */
  static async start(tenants: readonly Tenant[]): Promise<GateFixture> {
    // Temporary directories are named by PID, and PIDs are unique only within the sandbox.
    process.env['TMPDIR'] = getSandboxDirectory()

    const routerAddresses = tenants.flatMap(({ routers }) => routers)
    const addresses = [...NODE_ADDRESSES, ...routerAddresses.map((address, index) => [`router-${index}`, address])]
    const hosts = await buildNetwork(
      addresses.map(([name = '', address = ''], index) => {
        const mac = `02:00:00:00:00:${(index + 1).toString(16).padStart(2, '0')}`
        return { name, address, mac, loopbackAddresses: [], routes: [], sysctls: {} }
      }),
    )
    await addHosts([{ ...CLIENT, loopbackAddresses: [], routes: [], sysctls: {} }])
    runIp('address', 'add', `${CONTROL_PLANE_ADDRESS}/24`, 'dev', 'switch')

    const fixture = new GateFixture(await GuideClusterFixture.create({ isWired: true }), tenants)
    await fixture.cluster.addNodes(
      Object.fromEntries(NODE_ADDRESSES.entries().map(([node, address]) => [node, { address }])),
    )
    await Promise.all([
      fixture.cluster.startController(),
      fixture.#followGuide(),
      fixture.#tap.ready,
      ...hosts.map((host, index) =>
        index < NODES.length ? fixture.#startSpeaker(host, index) : fixture.#startRouter(host),
      ),
    ])
    return fixture
  }

  async close(): Promise<void> {
    await this.#tap.close()
    await Promise.all(this.#routers.values().map((router) => router.stop('SIGKILL')))
    await this.cluster.close()
  }

  /** Runs the gate on the manifests of a tenant, as a change to the cluster. */
  async runGate(tenant: Tenant): Promise<SimulateOutput & Readonly<{ status: number }>> {
    const file = join(this.#directory, `${tenant.name}.json`)
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items: tenant.buildManifests() }))
    return await this.#simulate(
      '--then',
      file,
      '--prune',
      '-l',
      `${SOURCE_LABEL}=${tenant.name}`,
      '--fail-on',
      'disruption',
    )
  }

  /**
   * Waits until the daemons have nothing left to do, and returns what the cluster then does. That is so when every
   * session is up, and the addresses, ARP replies and routes are those that the cluster's objects call for.
   */
  async observeWhenSettled(): Promise<Observation> {
    return await eventually(async () => {
      await sleep(500)
      await this.#assertBfdIsUpAtRouters()

      const { services } = await this.#simulate()
      const addresses = await this.#listAddresses()
      assert.deepEqual(
        addresses,
        new Map(services.map(({ namespace, name, ips }) => [`${namespace}/${name}`, ips.join()])),
      )

      const { routersByPeer, expectedSessions } = this.#listExpectedSessions()
      const reported = await this.#listReportedSessions()
      assert.deepEqual(reported, expectedSessions)

      const answered = await this.#sendArpRequests([...addresses.values()].filter((address) => address !== ''))
      assert.deepEqual(answered, new Set(services.flatMap(({ l2 }) => l2.map(({ ip }) => ip))))

      const { routes, sessions } = await this.#queryRouters()
      const expectedRoutes = services.flatMap(({ bgp }) =>
        bgp.map(({ peer, node, prefix }) => `${routersByPeer.get(peer)} ${node} ${prefix}`),
      )
      assert.deepEqual(
        new Set(routes.map(({ router, node, prefix }) => `${router} ${node} ${prefix}`)),
        new Set(expectedRoutes),
      )
      assert.equal(sessions.length, expectedSessions.size)
      return { addresses, answered, routes, sessions }
    }, SETTLE_TIMEOUT_MS)
  }

  /** Creates the role and the kubeconfig for CI with the commands of the guide. */
  async #followGuide(): Promise<void> {
    const blocks = parseCodeBlocks(readRepoFile('docs/guides/dry-run.md'))
    const [role, commands] = blocks.filter(({ text }) => text.includes('gate-role.yaml'))
    assert.ok(role && commands)
    writeFileSync(join(this.#directory, 'gate-role.yaml'), role.text)

    const setUp = await this.cluster.run(['sh', '-ec', `cd "$0"\n${commands.text}`, this.#directory])
    assert.equal(setUp.status, 0, setUp.stderr)

    const secrets = await this.cluster.kubectl(
      '--kubeconfig',
      this.#kubeconfig,
      'get',
      'secrets',
      '-n',
      'metallb-system',
    )
    assert.match(secrets.stderr, /Forbidden.*serviceaccount:metallb-system:gate/)
  }

  get #kubeconfig(): string {
    return join(this.#directory, 'gate.kubeconfig')
  }

  async #simulate(...args: readonly string[]): Promise<SimulateOutput & Readonly<{ status: number }>> {
    const cluster = connect({ kubeconfig: this.#kubeconfig })
    try {
      const access = { connect: () => Promise.resolve(cluster), clock: systemClock }
      const { chunks, status } = await runSimulate(parseSimulateArgs(['--cluster', ...args, '-o', 'json']), access)
      return { ...JSON.parse([...chunks].join('')), status }
    } finally {
      cluster.api.close()
    }
  }

  async #startSpeaker(host: NetnsHost, index: number): Promise<void> {
    // The pools lie in this network.
    await host.run(['ip', 'address', 'add', `198.18.0.${index + 1}/15`, 'dev', 'eth0'])

    const flags = [
      '--kubeconfig',
      this.cluster.server.createKubeconfig('speaker'),
      '--run-dir',
      createScratchDirectory(host.name),
    ]
    const env = { METALLB_NODE_NAME: host.name, METALLB_NAMESPACE: 'metallb-system' }
    const speaker = new MetallbProcess(['speaker', ...flags], {
      env,
      wrapperCommand: ['ip', 'netns', 'exec', host.name],
    })
    this.cluster.programs.push(speaker)
    await speaker.waitForLog('ready')
  }

  async #startRouter(host: NetnsHost): Promise<void> {
    const directory = join('/run/routers', host.name)
    mkdirSync(directory, { recursive: true })
    const router = new BirdRouter({ name: host.name, host, directory })
    const localAddress = host.config.address
    this.#routers.set(localAddress, router)

    const session = { localAddress, remoteAs: CLUSTER_ASN, isPassive: true, bfd: { intervalMs: 1000, multiplier: 5 } }
    const neighbors = [...NODE_ADDRESSES.values()].map((address) => ({
      ...session,
      address,
      families: ['ipv4' as const],
    }))
    await router.start({ asn: ROUTER_ASN, routerId: localAddress, neighbors })
  }

  async #listAddresses(): Promise<ReadonlyMap<string, string>> {
    const { items } = await this.cluster.client.list('/api/v1/services?fieldSelector=spec.type=LoadBalancer')
    return new Map(
      items.map((service) => [`${service.metadata.namespace}/${service.metadata.name}`, getIngressIp(service)]),
    )
  }

  /**
   * BIRD replaces its BFD session after a BGP reset, but the speaker reports the old one as up until it times out. The
   * reset is over only when the new one is up.
   */
  async #assertBfdIsUpAtRouters(): Promise<void> {
    const { routersByPeer, expectedSessions } = this.#listExpectedSessions()

    for (const { routers } of this.#tenants.filter(({ hasBfd }) => hasBfd)) {
      const [router = ''] = routers
      const peer = routersByPeer.keys().find((name) => routersByPeer.get(name) === router)
      const table = (await this.#routers.get(router)?.runCommand('show bfd sessions')) ?? ''

      for (const [node, address] of NODE_ADDRESSES) {
        if (!expectedSessions.has(`${node} ${peer}`)) continue
        assert.match(table, new RegExp(`^${RegExp.escape(address)} +\\S+ +Up `, 'm'))
      }
    }
  }

  /** Returns the sessions that the tenants' manifests call for, each as `NODE BGPPEER`. */
  #listExpectedSessions() {
    const peers = this.#tenants.flatMap((tenant) => tenant.buildManifests()).filter(({ kind }) => kind === 'BGPPeer')
    const sessions = peers.flatMap((peer) => {
      const selectors = JSON.stringify(getNestedField(peer, 'spec', 'nodeSelectors') ?? NODES)
      return NODES.filter((node) => selectors.includes(node)).map((node) => `${node} ${peer.metadata.name}`)
    })

    const routersByPeer = new Map(
      peers.map((peer) => [peer.metadata.name, String(getNestedField(peer, 'spec', 'peerAddress'))]),
    )
    return { routersByPeer, expectedSessions: new Set(sessions) }
  }

  /** Returns the sessions that the speakers report. The state is added to that of a session that is not fully up. */
  async #listReportedSessions(): Promise<ReadonlySet<string>> {
    const { items } = await this.cluster.client.list('/apis/metallb.io/v1beta1/bgpsessionstates')
    const sessions = items.map((item) => {
      const [node, peer, bgp, bfd] = ['node', 'bgpPeer', 'bgpStatus', 'bfdStatus'].map((key) =>
        String(getNestedField(item, 'status', key)),
      )
      return bgp === 'Established' && bfd !== 'down' ? `${node} ${peer}` : `${node} ${peer}: ${bgp}, BFD ${bfd}`
    })
    return new Set(sessions)
  }

  /** Asks for each address with ARP, and returns those that get a reply. */
  async #sendArpRequests(addresses: readonly string[]): Promise<ReadonlySet<string>> {
    this.#tap.drainFrames()
    for (const address of addresses) {
      const request = buildGratuitousArp('request', toNumber(address), CLIENT.mac)
      this.#tap.send(encodeArpFrame({ ...request, destination: BROADCAST_MAC, senderIp: toNumber(CLIENT.address) }))
    }
    await this.#tap.waitUntilSent()
    await sleep(200)

    const frames = this.#tap.drainFrames().map((frame) => decodeArpFrame(frame))
    const senders = new Set(
      frames.flatMap((frame) => ('destination' in frame && frame.destination === CLIENT.mac ? frame.senderIp : [])),
    )
    return new Set(addresses.filter((address) => senders.has(toNumber(address))))
  }

  async #queryRouters(): Promise<Pick<Observation, 'routes' | 'sessions'>> {
    const routes: Observation['routes'][number][] = []
    const sessions: Observation['sessions'][number][] = []

    for (const [router, bird] of this.#routers) {
      const received = await bird.listRoutes()
      for (const [node, address] of NODE_ADDRESSES) {
        const { isUp, upSince } = await bird.getSession(address)
        if (isUp) sessions.push({ router, node, since: upSince })
        routes.push(...received.filter(({ peer }) => peer === address).map(({ prefix }) => ({ router, node, prefix })))
      }
    }
    return { routes, sessions }
  }
}

function toNumber(address: string): number {
  return Number(parseIp(address)?.bits)
}
