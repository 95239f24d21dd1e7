// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the lines of the diagnostic commands that name one object or several. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeerObject, buildPoolObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { BGP_PEERS, BGP_SESSION_STATES, IP_ADDRESS_POOLS, SERVICES } from '../../kube/api-resources.ts'

/** Runs a command, and returns the first text in its JSON output or its error that matches `pattern`. */
async function findText(context: FakeCommandContext, command: string, pattern: RegExp): Promise<string | undefined> {
  await runCommandLine(context, [...command.split(' '), '-o', 'json'])

  const texts = [context.stderr.replaceAll(/\s+/g, ' ').trim()]
  JSON.parse(context.stdout || 'null', (_key, value: unknown) => {
    if (typeof value === 'string') texts.push(value)
    return value
  })
  return texts.find((text) => pattern.test(text))
}

function createClusterWithLocalPeers(names: readonly string[]): FakeCommandContext {
  const context = createDiagnosedCluster()
  for (const [index, name] of names.entries()) {
    const peer = `127.0.0.${index + 1}`
    context.cluster.api.put(BGP_PEERS, buildPeerObject(name, { peerAddress: peer }))
    context.cluster.api.put(BGP_SESSION_STATES, {
      metadata: { namespace: NAMESPACE, name: `node-1-${name}` },
      status: {
        node: 'node-1',
        bgpPeer: name,
        peer,
        peerLocation: 'Local',
        bgpStatus: 'Established',
        bfdStatus: 'N/A',
      },
    })
  }
  return context
}

function createClusterWithExternalPools(names: readonly string[]): FakeCommandContext {
  const context = new FakeCommandContext()
  context.cluster.setLeader()
  for (const [index, name] of names.entries()) {
    const pool = buildPoolObject(name, [`192.0.2.${index + 1}/32`])
    const annotations = { 'metallb.io/acknowledged-warnings': 'unadvertisedPool' }
    context.cluster.api.put(IP_ADDRESS_POOLS, { ...pool, metadata: { ...pool.metadata, annotations } })

    const service = buildLoadBalancer(`default/${name}`, `192.0.2.${index + 1}`)
    const fromPool = { 'metallb.io/ip-allocated-from-pool': name }
    context.cluster.api.put(SERVICES, { ...service, metadata: { ...service.metadata, annotations: fromPool } })
  }
  publishReport(context, { redactedObjects: [] })
  return context
}

function createClusterWithStrayPools(namespaces: readonly string[]): FakeCommandContext {
  const context = createDiagnosedCluster()
  const pool = buildPoolObject('stray', ['198.51.100.0/28'])
  for (const namespace of namespaces) {
    context.cluster.api.put(IP_ADDRESS_POOLS, { ...pool, metadata: { ...pool.metadata, namespace } })
  }
  return context
}

function createClusterWithOtherClass(...ips: readonly string[]): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(
    IP_ADDRESS_POOLS,
    buildPoolObject('lan', ['192.0.2.10-192.0.2.19', '2001:db8::/120'], { announceClasses: ['other'] }),
  )

  const service = buildLoadBalancer('default/web', '', { loadBalancerClass: 'other' })
  api.put(SERVICES, { ...service, status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } })
  return context
}

const CASES = [
  {
    name: 'one local peer',
    create: () => createClusterWithLocalPeers(['a']),
    command: 'doctor',
    pattern: /BGP daemon on/,
    expected:
      'BGPPeer a points to a BGP daemon on the node itself. The sessions between that daemon and the routers are not checked.',
  },
  {
    name: 'two local peers',
    create: () => createClusterWithLocalPeers(['a', 'b']),
    command: 'doctor',
    pattern: /BGP daemon on/,
    expected:
      'BGPPeers a and b point to a BGP daemon on the node itself. The sessions between that daemon and the routers are not checked.',
  },
  {
    name: 'the import policy, without calling itself a command',
    create: createDiagnosedCluster,
    command: 'doctor',
    pattern: /import policy/,
    expected: 'No speaker can see whether the router accepts the routes. Check the import policy on the router.',
  },
  {
    name: 'one pool of another program',
    create: () => createClusterWithExternalPools(['a']),
    command: 'doctor',
    pattern: /expected to be advertised/,
    expected:
      'Pool a is expected to be advertised by another program. Check that this program advertises the addresses of the pool.',
  },
  {
    name: 'two pools of another program',
    create: () => createClusterWithExternalPools(['a', 'b']),
    command: 'doctor',
    pattern: /expected to be advertised/,
    expected:
      'Pools a and b are expected to be advertised by another program. Check that this program advertises the addresses of the pools.',
  },
  {
    name: 'why no node needs a speaker',
    create: () => createClusterWithExternalPools([]),
    command: 'doctor',
    pattern: /speaker Pod or/,
    expected: 'no known node has a speaker Pod or is selected by an advertisement',
  },
  {
    name: 'one other namespace',
    create: () => createClusterWithStrayPools(['a']),
    command: 'explain pool stray',
    pattern: /One exists/,
    expected:
      'error: pool "stray" not found. One exists in namespace a, but this installation reads only namespace metallb-system. Move it to that namespace. If it belongs to another installation, run: kubectl metallb explain pool stray --metallb-namespace a -o json',
  },
  {
    name: 'two other namespaces',
    create: () => createClusterWithStrayPools(['a', 'b']),
    command: 'explain pool stray',
    pattern: /One exists/,
    expected:
      'error: pool "stray" not found. One exists in each of the namespaces a and b, but this installation reads only namespace metallb-system. Move it to that namespace. If it belongs to another installation, run: kubectl metallb explain pool stray --metallb-namespace a -o json (or: kubectl metallb explain pool stray --metallb-namespace b -o json)',
  },
  {
    name: 'one address of another class',
    create: () => createClusterWithOtherClass('192.0.2.10'),
    command: 'explain service web',
    pattern: /announceClasses/,
    expected:
      'it has class "other", so another controller assigns its address. Pool lan lists the class in announceClasses, so 192.0.2.10 is announced by node-1',
  },
  {
    name: 'two addresses of another class',
    create: () => createClusterWithOtherClass('192.0.2.10', '2001:db8::10'),
    command: 'explain service web',
    pattern: /announceClasses/,
    expected:
      'it has class "other", so another controller assigns its address. Pool lan lists the class in announceClasses, so 192.0.2.10 and 2001:db8::10 are announced by node-1',
  },
]
for (const { name, create, command, pattern, expected } of CASES) {
  test(`${command} names ${name}`, async () => {
    assert.equal(await findText(create(), command, pattern), expected)
  })
}
