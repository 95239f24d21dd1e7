// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { buildMetallbObject, buildNamespace, buildService } from '../../../test/framework/apiserver/object-builders.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { BGP_PEERS, IP_ADDRESS_POOLS, NAMESPACES, NODES, SERVICES } from '../../kube/api-resources.ts'

const directory = mkdtempSync(join(tmpdir(), 'check-impact-'))
after(() => rmSync(directory, { recursive: true }))

const buildTeamPool = (team: string, tier: string) =>
  buildMetallbObject('IPAddressPool', 'team', {
    addresses: ['192.0.2.128/28'],
    serviceAllocation: {
      namespaceSelectors: [{ matchLabels: { team } }],
      serviceSelectors: [{ matchLabels: { tier } }],
    },
  })
const buildWeb = (tier: string, fields = {}) => buildService('web', fields, { labels: { tier } })
const buildPeer = (index: number, fields = {}) =>
  buildMetallbObject(
    'BGPPeer',
    `r${index}`,
    { myASN: 64_500, peerASN: 64_501, peerAddress: `10.0.0.${index}`, ...fields },
    'v1beta2',
  )
const RESET = { dualStackAddressFamily: true }

/** `expected` has the objects that get the warning `inUse`. */
const CASES = [
  { name: 'unchanged manifests', items: [buildTeamPool('a', 'web'), buildWeb('web'), buildPeer(1)], expected: [] },
  { name: 'a pool that selects other Services', items: [buildPeer(1), buildTeamPool('a', 'db')], expected: ['team'] },
  {
    name: 'a pool and a Service that change together',
    items: [buildTeamPool('a', 'db'), buildWeb('db')],
    expected: [],
  },
  { name: 'a Service that leaves its pool', items: [buildTeamPool('a', 'web'), buildWeb('db')], expected: ['web'] },
  {
    name: 'a Service that requests another address',
    items: [buildWeb('web', { loadBalancerIP: '192.0.2.131' })],
    expected: ['web'],
  },
  { name: 'a Namespace that loses its label', items: [buildNamespace('default')], expected: ['default'] },
  {
    name: 'two edits, each of which would take the address',
    items: [buildTeamPool('a', 'db'), buildNamespace('default')],
    expected: ['team'],
  },
  { name: 'a reset of one of two sessions', items: [buildPeer(1, RESET), buildPeer(2)], expected: [] },
  { name: 'a reset of both sessions', items: [buildPeer(1, RESET), buildPeer(2, RESET)], expected: ['r1', 'r2'] },
]

for (const { name, items, expected } of CASES) {
  test(`check --cluster warns about ${expected.join(' and ') || 'nothing'} for ${name}`, async () => {
    const context = new FakeCommandContext()
    const { api } = context.cluster
    api.put(NODES, { metadata: { name: 'node-1' } })
    for (const namespace of ['default', 'other']) api.put(NAMESPACES, buildNamespace(namespace, { team: 'a' }))
    for (const index of [1, 2]) api.put(BGP_PEERS, buildPeer(index))
    api.put(IP_ADDRESS_POOLS, buildTeamPool('a', 'web'))
    api.put(SERVICES, { ...buildWeb('web'), status: { loadBalancer: { ingress: [{ ip: '192.0.2.130' }] } } })

    const file = join(directory, 'change.json')
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    await runCommandLine(context, ['check', file, '-o', 'json'])

    const { problems }: { problems: { code: string; name: string }[] } = JSON.parse(context.stdout)
    assert.deepEqual(
      problems.filter(({ code }) => code === 'inUse').map((problem) => problem.name),
      expected,
    )
  })
}
