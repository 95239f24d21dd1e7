// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for data path probes inside a sandbox. This process is the prober `b`. Its interface leads to the node `a`,
 * which has kube-proxy's kind of NAT rules and a Pod behind it.
 */
import assert from 'node:assert/strict'
import type { DataPathProber } from '../../../src/features/data-path-probe/speaker/prober.ts'
import { createDataPathProber, type DataPathProberDeps } from '../../../src/features/data-path-probe/speaker/setup.ts'
import { selectProbeSource } from '../../../src/l2/probe-sender-address.ts'
import { systemClock as clock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import type { SpeakerCachedService } from '../../../src/model/service/service.ts'
import { parseIp } from '../../../src/net/ip.ts'
import { type Link, type LinkMonitor, listAttachedNetworks } from '../../../src/net/links.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { openArpNdpProbeSocket } from '../../../src/os/packet-sockets.ts'
import { NodeSubnetIndex } from '../../../src/plan/node-subnet-index.ts'
import { ProbeQueue } from '../../../src/speaker/address-probe/probe-queue.ts'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
} from '../../framework/builders/plan/cluster-state-fixture.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../../framework/netns/sandbox.ts'

export const NODE_MAC = '02:00:00:00:00:0b'

export type DataPathNetwork = Readonly<{ links: LinkMonitor; link: Link; pod: LoggedProcess }>

/** Runs a shell script in the namespace `node` or `pod`, and returns its stdout. */
export function runIn(namespace: string, script: string): Promise<string> {
  return run(['ip', 'netns', 'exec', namespace, 'sh', '-ec', script])
}

/**
 * The ports of 198.18.0.0/16 and 2001:db8:1::/64: 80 is masqueraded and 81 is not, 82 is dropped and 83 rejected by a
 * firewall, 84 leads to a closed port of the Pod, and all others have no rule.
 */
const RULES = `table inet node {
  chain services {
    type nat hook prerouting priority dstnat;
    ip daddr 198.18.0.0/16 tcp dport 80-83 dnat ip to 10.244.0.2:8080
    ip6 daddr 2001:db8:1::/64 tcp dport 80-83 dnat ip6 to [fd00::2]:8080
    ip daddr 198.18.0.0/16 tcp dport 84 dnat ip to 10.244.0.2:9
    ip6 daddr 2001:db8:1::/64 tcp dport 84 dnat ip6 to [fd00::2]:9
  }
  chain firewall {
    type filter hook forward priority filter;
    meta l4proto tcp ct original proto-dst 82 drop
    meta l4proto tcp ct original proto-dst 83 reject with icmpx admin-prohibited
  }
  chain masquerading {
    type nat hook postrouting priority srcnat;
    meta l4proto tcp ct original proto-dst 80 masquerade
  }
}`

const SERVER = `require('net').createServer((socket) => socket.end(() => console.log('accepted')))
  .listen(8080, () => console.log('listening'))`

async function createLinks(): Promise<void> {
  await run([
    'sh',
    '-ec',
    `ip netns add node; ip netns add pod; ip link set lo up
  ip link add eth0 type veth peer name eth0 address ${NODE_MAC} netns node
  ip -n node link add pod type veth peer name eth0 netns pod
  ip address add 192.168.1.2/24 dev eth0; ip address add 2001:db8::2/64 dev eth0 nodad; ip link set eth0 up
  ip route add default via 192.168.1.1; ip route add default via 2001:db8::1`,
  ])
  await runIn(
    'node',
    `for link in eth0 pod; do echo 0 > /proc/sys/net/ipv6/conf/$link/accept_dad; ip link set $link up; done
  ip address add 192.168.1.1/24 dev eth0; ip address add 2001:db8::1/64 dev eth0
  ip address add 10.244.0.1/24 dev pod; ip address add fd00::1/64 dev pod
  ip route add blackhole default; ip -6 route add blackhole default
  cd /proc/sys/net; echo 1 > ipv4/ip_forward; echo 1 > ipv6/conf/all/forwarding; echo 1 > ipv4/conf/all/rp_filter`,
  )
  await runIn(
    'pod',
    `echo 0 > /proc/sys/net/ipv6/conf/eth0/accept_dad; ip link set eth0 up
  ip address add 10.244.0.2/24 dev eth0; ip address add fd00::2/64 dev eth0
  ip route add default via 10.244.0.1; ip route add default via fd00::1`,
  )
}

/** Builds the network. The Pod logs `accepted` for each connection. */
export async function buildDataPathNetwork(): Promise<DataPathNetwork> {
  const directory = getSandboxDirectory() ?? assert.fail('this file must run in a sandbox')
  initSandbox()
  process.channel?.unref()
  await createLinks()
  await run(['ip', 'netns', 'exec', 'node', 'nft', '-f', '-'], RULES)
  const pod = new LoggedProcess(
    { name: 'pod', command: ['ip', 'netns', 'exec', 'pod', process.execPath, '-e', SERVER] },
    directory,
  )
  await pod.waitForLog('listening', 30_000)

  const links = startLinkMonitor()
  const findLink = () => links.list().find(({ name, carrier }) => name === 'eth0' && carrier)
  await waitUntil(() => findLink() !== undefined, 'eth0 has a carrier')
  return { links, link: findLink() ?? assert.fail(), pod }
}

/** Creates the prober of speaker `b`, one of three, for Services that `a` announces with BGP. It is not started. */
export function createProberForServices(
  network: DataPathNetwork,
  services: ReadonlyMap<string, SpeakerCachedService>,
): DataPathProber {
  return createDataPathProber(buildProberDeps(network, services, 'bgp'))
}

/** With `layer2`, `b` owns the addresses of the Services, and `a` is its successor. */
export function buildProberDeps(
  { links, link }: DataPathNetwork,
  services: ReadonlyMap<string, SpeakerCachedService>,
  protocol: 'bgp' | 'layer2',
): DataPathProberDeps {
  const names = ['a', 'b', 'c']
  const networks = new NodeSubnetIndex(new Map(names.map((name) => [name, listAttachedNetworks([link])])))
  const spec = {
    nodes: names.map((name, at) => buildNode(name, { addresses: [parseIp(`192.168.1.${at + 1}`) ?? assert.fail()] })),
    pools: [buildPool('a', '198.18.0.0/16', '2001:db8:1::/64', '192.168.1.240/28', '2001:db8::f0/124')],
    bgp: protocol === 'bgp' ? [buildBgpAdvertisement(names)] : [],
    l2: protocol === 'layer2' ? [buildL2Advertisement(['a', 'b'], { scores: new Map([['b', 1]]) })] : [],
    peers: [buildPeer('tor', names, { dualStackAddressFamily: true })],
  }
  const context = { clusterState: buildClusterState(spec, { networks }), node: 'b' }
  const endpoints = [buildReadyEndpoint('a')]
  const getService = (key: string) => services.get(key) ?? assert.fail(key)
  const members = () => context.clusterState.speakers
  const hints = { nodeAddress: null, isServiceAddress: () => false }
  const probeSources = { isEnabled: true, select: (one: Link, ip: string) => selectProbeSource(one, ip, hints) }
  const common = { node: 'b', probeSources, links, clock, log: createLog('none') }
  return {
    ...common,
    isEnabled: true,
    speaker: {
      view: {
        node: context.node,
        query: (key, query) => query(getService(key), endpoints, context),
        isOnLink: (node, ip) => networks.createContainsPredicate(ip)(node),
        decisions: () =>
          services.keys().map((key) => [key, { fingerprint: '', ips: ['owned'], skipReason: {} }] as const),
      },
      services: {
        get: (key) => ({ service: getService(key), uid: '', endpoints }),
        keys: () => services.keys(),
        hasAddress: () => false,
      },
      observe: () => {},
    },
    probeQueue: new ProbeQueue({
      ...common,
      liveSpeakers: members,
      excludeInterfaces: [],
      openPort: openArpNdpProbeSocket,
    }),
    macResolver: { findNode: (mac) => (mac === NODE_MAC ? 'a' : null) },
  }
}
