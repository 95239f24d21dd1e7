// SPDX-License-Identifier: Apache-2.0
/** Tests the commands while the speakers use a last valid BGPPeer that cannot be rebuilt without its password. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPeerObject, buildPoolObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { createDiagnosedCluster, publishReport } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { BGP_PEERS, BGP_SESSION_STATES, IP_ADDRESS_POOLS, SERVICE_BGP_STATUSES } from '../../kube/api-resources.ts'

function createContext(): FakeCommandContext {
  const context = createDiagnosedCluster()
  const peer = buildPeerObject('tor', { peerAddress: '10.0.0.254', passwordSecret: { name: 'renamed' } })
  context.cluster.api.put(BGP_PEERS, peer)
  publishReport(context, { redactedObjects: [peer] })

  const labels = {
    'metallb.io/service-namespace': 'default',
    'metallb.io/service-name': 'web',
    'metallb.io/node': 'node-1',
  }
  context.cluster.api.put(SERVICE_BGP_STATUSES, {
    metadata: { namespace: NAMESPACE, name: 'bgp-web', labels },
    status: { node: 'node-1', peers: ['tor'] },
  })
  return context
}

async function print(line: string, context = createContext()): Promise<string> {
  await runCommandLine(context, line.split(' '))
  return `${context.stdout}${context.stderr}`.replaceAll(/\s+/g, ' ')
}

test('explain peer shows the sessions that stay up while the password Secret is missing', async () => {
  const text = await print('explain peer tor')
  assert.match(
    text,
    /^Peer tor: the current spec is not applied because this BGPPeer has a problem, but 1 of 1 reported sessions/,
  )
  assert.match(text, /SESSIONS ✓ node-1: Established/)
  assert.doesNotMatch(text, /not in use/)
})

test('explain peer claims no sessions if no speaker reports one', async () => {
  const context = createContext()
  context.cluster.api.delete(BGP_SESSION_STATES, { namespace: NAMESPACE, name: 'node-1-tor' })
  const text = await print('explain peer tor', context)
  assert.match(text, /^Peer tor: the current spec is not applied because this BGPPeer has a problem\. PROBLEMS/)
})

test('explain service believes a speaker that still announces by BGP while the password Secret is missing', async () => {
  assert.match(await print('explain service web'), /BGP ✓ node-1: announced with the last valid BGP configuration /)
})

test('get peer does not say that a BGPPeer with a missing password Secret is not found', async () => {
  assert.match(await print('get peer tor'), /exists, but its current spec is not applied.* explain peer tor/)
})

test('status does not say that BGP announces nothing while sessions stay up without the password Secret', async () => {
  assert.match(await print('status'), /Changes to BGP are not applied, because of an error\. Speakers still report/)

  const context = createContext()
  context.cluster.api.delete(BGP_SESSION_STATES, { namespace: NAMESPACE, name: 'node-1-tor' })
  assert.match(await print('status', context), /Nothing is announced by BGP/)
})

test('explain pool blames the IPAddressPool for its own problem, and not a BGPPeer', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.put(IP_ADDRESS_POOLS, buildPoolObject('broken', ['not-an-address']))

  assert.match(await print('explain pool broken', context), /because this IPAddressPool has a problem/)
})

test('peers advises correcting the BGPPeer whose password Secret is missing, and not creating one', async () => {
  const context = createContext()
  context.cluster.api.delete(BGP_SESSION_STATES, { namespace: NAMESPACE, name: 'node-1-tor' })

  await print('peers', context)

  assert.equal(context.stdout, 'No BGP sessions found. Correct the configuration first.\n')
})
