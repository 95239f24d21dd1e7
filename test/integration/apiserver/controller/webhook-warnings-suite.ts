// SPDX-License-Identifier: Apache-2.0
/** Tests the admission warnings that kubectl shows when the webhooks admit a write or deletion. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { tryKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { buildMetallbObject, buildPool } from '../../../framework/apiserver/object-builders.ts'
import { ANNOTATION_WARNING_CASES } from './webhook-admission-steps.ts'

const NAMESPACE_ARGS = ['--namespace', 'metallb-system']

const kubectl = (server: ApiServer, args: readonly string[], object?: Manifest) =>
  tryKubectlSync(server, args, JSON.stringify(object))

/**
 * Runs the cases as subtests of `t`. Controllers must be serving webhooks. `waitFor` polls a predicate until it
 * is true.
 */
export async function testWebhookWarnings(
  t: TestContext,
  server: ApiServer,
  waitFor: (holds: () => Promise<boolean>) => Promise<void>,
): Promise<void> {
  for (const { key, warning } of ANNOTATION_WARNING_CASES) {
    await t.test(
      `a user who creates a Service with the annotation ${key} is ${warning === '' ? 'not warned' : 'warned'}`,
      () => {
        const metadata = { name: 'annotated', namespace: 'default', annotations: { [key]: 'a' } }
        const service = {
          apiVersion: 'v1',
          kind: 'Service',
          metadata,
          spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
        }
        const { status, stderr } = kubectl(server, ['create', '--dry-run=server', '-f', '-'], service)
        assert.deepEqual([status, stderr], [0, warning])
      },
    )
  }

  await t.test('the webhook warns about a BGPPeer whose BFDProfile and Secret do not exist', () => {
    const spec = {
      myASN: 64500,
      peerASN: 64501,
      peerAddress: '10.9.9.9',
      bfdProfile: 'lost',
      passwordSecret: { name: 'x' },
    }
    const { stdout, stderr } = kubectl(
      server,
      ['create', '--dry-run=server', '-f', '-'],
      buildMetallbObject('BGPPeer', 'w', spec, 'v1beta2'),
    )
    assert.match(stdout, /created/)
    assert.match(
      stderr,
      /^Warning: BGPPeer w spec\.bfdProfile: .*\(unknownBfdProfile\) Until then, .* keep their BGP configuration/m,
    )
    assert.match(stderr, /^Warning: BGPPeer w spec\.passwordSecret\.name: .*\(unknownSecret\) Until then, /m)
  })

  await t.test('deleting the last BGPPeer of a node warns that its sessions end', async (context) => {
    const spec = { myASN: 64500, peerASN: 64501, peerAddress: '10.9.9.8' }
    const peer = buildMetallbObject('BGPPeer', 'last', spec, 'v1beta2')
    await server.client.create(peer)
    context.after(() => server.client.delete(peer))

    const args = [...NAMESPACE_ARGS, 'delete', 'bgppeer', 'last', '--dry-run=server']
    const warning = 'Warning: All BGP sessions of nodes n1 and n2 end with the deletion of BGPPeer last.'
    await waitFor(async () => kubectl(server, args).stderr.startsWith(warning))
  })

  await t.test(
    'kubectl get shows pool usage, and deleting a pool warns which Services lose their addresses',
    async () => {
      await server.client.create(buildPool('used', '10.88.0.0/30'))
      const metadata = { name: 'user', namespace: 'default', annotations: { 'metallb.io/address-pool': 'used' } }
      await server.client.create({
        apiVersion: 'v1',
        kind: 'Service',
        metadata,
        spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
      })
      await waitFor(async () =>
        /^used .* 1 +3 *$/m.test(kubectl(server, [...NAMESPACE_ARGS, 'get', 'ipaddresspools']).stdout),
      )
      assert.match(
        kubectl(server, [...NAMESPACE_ARGS, 'get', 'ipaddresspools']).stdout,
        /^NAME .* ADDRESSES +IN USE +FREE +RETAINED$/m,
      )
      const warning = 'Warning: 1 Service loses its address with the deletion of IPAddressPool used: default/user'
      await waitFor(async () =>
        kubectl(server, [...NAMESPACE_ARGS, 'delete', 'ipaddresspool', 'used', '--dry-run=server']).stderr.startsWith(
          warning,
        ),
      )

      const patch = JSON.stringify({ spec: { serviceAllocation: { namespaces: ['defualt'] } } })
      const args = ['patch', 'ipaddresspool', 'used', '--type=merge', '--patch', patch, '--dry-run=server']
      assert.match(kubectl(server, [...NAMESPACE_ARGS, ...args]).stderr, /^Warning: 1 Service .*: default\/user/m)

      await server.client.delete(buildPool('used', '10.88.0.0/30'))
    },
  )
}
