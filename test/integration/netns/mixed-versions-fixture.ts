// SPDX-License-Identifier: Apache-2.0
/** Fixture for the test of mixed versions: a cluster in which half of the speakers are the released version. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { BROADCAST_MAC, decodeArpFrame, encodeArpFrame } from '../../../src/l2/arp.ts'
import { decodeNdpFrame, encodeNdpFrame, getSolicitedNodeGroup } from '../../../src/l2/ndp.ts'
import { buildNetwork } from '../../framework/netns/bridge-network.ts'
import { FailoverFixture, type SpeakerLaunchOptions } from '../../framework/netns/failover-fixture.ts'
import { applyManifestFile } from '../../framework/netns/manifest-directory.ts'
import type { HostConfig } from '../../framework/netns/netns-host.ts'
import { EthernetTap, sleep } from '../../framework/netns/network-namespace.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { getReleasedPath } from '../../framework/released-version.ts'
import { HEALTH_CHECK_PORTS, NODES, PROBED_ADDRESSES, renderNodes, renderServices } from './mixed-versions-manifests.ts'

/** The names of the nodes that have answered for each address. */
export type Announcers = ReadonlyMap<string, ReadonlySet<string>>

/** `isUpgraded` starts the current version even on a node that ran the released one. */
type StartOptions = Pick<SpeakerLaunchOptions, 'flags' | 'wrapperCommand'> & Readonly<{ isUpgraded?: boolean }>

const HEALTH_RESPONDER = join(import.meta.dirname, 'health-responder.ts')
const CLIENT = { name: 'client', ipv4: '192.168.1.2', ipv6: '2001:db8:1::2' }
const HOSTS = [CLIENT, ...NODES]
const REPLY_WAIT_MS = 400

export class MixedVersionsFixture {
  readonly #fixture: FailoverFixture
  readonly #staging: string
  /** The directory with the memberlist secret. */
  readonly #secret: string
  readonly #tap = new EthernetTap('eth0', ['ip', 'netns', 'exec', CLIENT.name])
  readonly #running = new Set<string>()

  /** Use `build` to create an instance. */
  constructor(fixture: FailoverFixture, staging: string, secret: string) {
    this.#fixture = fixture
    this.#staging = staging
    this.#secret = secret
  }

  /** Creates the network, the objects and the servers of the health checks, without starting any speaker. */
  static async build(): Promise<MixedVersionsFixture> {
    const directory = getSandboxDirectory()
    assert(directory, 'this file must run in a sandbox')

    const staging = mkdtempSync(join(directory, 'objects-'))
    writeFileSync(join(staging, 'nodes.json'), renderNodes({}))
    writeFileSync(join(staging, 'services.json'), renderServices())

    const secret = mkdtempSync(join(directory, 'secret-'))
    writeFileSync(join(secret, 'secretkey'), 'A1b2C3d4E5f6G7h8I9j0Kw')

    const hosts = await buildNetwork(listHostConfigs())
    const fixture = new FailoverFixture({ directory, example: staging }, hosts)

    await Promise.all(NODES.map((node) => prepareNode(fixture, node)))

    return new MixedVersionsFixture(fixture, staging, secret)
  }

  /** Replaces the annotations of all Nodes. */
  annotateNodes(annotations: Parameters<typeof renderNodes>[0]): void {
    const file = join(this.#staging, 'nodes.json')
    writeFileSync(file, renderNodes(annotations))
    applyManifestFile(file, this.#fixture.manifests)
  }

  /** Gives these nodes new speakers, as new Pods would, and waits until they are ready. */
  async replaceSpeakers(names: readonly string[], options: StartOptions = {}): Promise<void> {
    const { isUpgraded = false, ...launchOptions } = options
    const nodes = NODES.filter(({ name }) => names.includes(name))

    await Promise.all(nodes.map(({ name }) => this.#stopSpeaker(name)))

    const starts = nodes.map(async ({ name, version }) => {
      const isCurrent = isUpgraded || version === 'current'
      const released = isCurrent ? {} : { launcher: [getReleasedPath('dist/metallb')] }
      this.#running.add(name)
      await this.#fixture.start(name, { secret: this.#secret, ...launchOptions, ...released })
    })
    await Promise.all(starts)
  }

  /** Sends one ARP request or neighbor solicitation for each address from the client, and collects the replies. */
  async findAnnouncers(): Promise<Announcers> {
    const tap = this.#tap
    const clientMac = this.#fixture.getMac(CLIENT.name)

    await tap.ready
    tap.drainFrames()
    for (const { ip } of PROBED_ADDRESSES) tap.send(encodeRequest(ip, clientMac))
    await tap.waitUntilSent()
    await sleep(REPLY_WAIT_MS)

    const announcers = new Map(PROBED_ADDRESSES.map(({ ip }) => [ip, new Set<string>()]))
    for (const frame of tap.drainFrames()) {
      const reply = decodeReply(frame)
      if (reply?.destination !== clientMac) continue

      const node = NODES.find(({ name }) => this.#fixture.getMac(name) === reply.source)
      announcers.get(reply.ip)?.add(node?.name ?? reply.source)
    }

    return announcers
  }

  async #stopSpeaker(host: string): Promise<void> {
    if (!this.#running.delete(host)) return

    const speaker = this.#fixture.speaker(host)
    assert(!speaker.hasExited, speaker.describe())
    speaker.signal('SIGTERM')
    await speaker.waitForExit()

    rmSync(this.#fixture.getRunDirectory(host), { recursive: true, force: true })
  }
}

function listHostConfigs(): HostConfig[] {
  return HOSTS.map(({ name, ipv4 }, index) => ({
    name,
    address: ipv4,
    mac: `02:00:00:00:00:0${index}`,
    loopbackAddresses: [],
    routes: [],
    sysctls: {},
  }))
}

/** Gives a node its IPv6 address, and starts the server of the one health check that it passes. */
async function prepareNode(fixture: FailoverFixture, node: (typeof NODES)[number]) {
  const host = node.name
  await fixture.host(host).run(['ip', 'address', 'add', `${node.ipv6}/64`, 'dev', 'eth0', 'nodad'])

  const command = [process.execPath, HEALTH_RESPONDER, node.ipv4, String(HEALTH_CHECK_PORTS[node.version])]
  await fixture.startProcess(host, `health-${host}`, command).waitForLog('ready')
}

function encodeRequest(ip: string, mac: string): Uint8Array {
  if (ip.includes(':')) {
    const addresses = { ...getSolicitedNodeGroup(ip), source: mac, sourceIp: CLIENT.ipv6, linkLayer: mac }
    return encodeNdpFrame({ type: 'solicitation', ...addresses, target: ip })
  }

  return encodeArpFrame({
    operation: 'request',
    destination: BROADCAST_MAC,
    source: mac,
    senderMac: mac,
    senderIp: parseIpv4(CLIENT.ipv4),
    targetMac: '00:00:00:00:00:00',
    targetIp: parseIpv4(ip),
  })
}

/** Returns the address and the MAC addresses of an ARP reply or a neighbor advertisement, and null for other frames. */
function decodeReply(frame: Uint8Array): Readonly<{ ip: string; source: string; destination: string }> | null {
  const arp = decodeArpFrame(frame)
  if ('operation' in arp) return arp.operation === 'reply' ? { ...arp, ip: formatIpv4(arp.senderIp) } : null

  const ndp = decodeNdpFrame(frame)
  return 'type' in ndp && ndp.type === 'advertisement' ? { ...ndp, ip: ndp.target } : null
}

function parseIpv4(ip: string): number {
  return Buffer.from(ip.split('.').map(Number)).readUInt32BE()
}

function formatIpv4(ip: number): string {
  return [24, 16, 8, 0].map((shift) => (ip >>> shift) & 255).join('.')
}
