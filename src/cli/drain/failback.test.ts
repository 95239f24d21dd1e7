// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { CONFIGURATION_STATES, NODES } from '../../kube/api-resources.ts'
import { type FailbackOptions, runFailback } from './failback.ts'

const PENDING = { conditions: [{ type: 'metallb.io/failbackPending', status: 'True' }] }
const getStateName = (node: string) => ({ namespace: 'metallb-system', name: `speaker-${node}` })

type Case = Readonly<{
  name: string
  args?: readonly string[]
  options?: Partial<FailbackOptions>
  /** What a speaker does a second after its Node is annotated. By default it ends its hold-down. */
  reaction?: 'nothing' | 'disappear'
  status: number
  output: RegExp
  patched: readonly string[]
}>

const CASES: readonly Case[] = [
  {
    name: 'changes only the named nodes that have a pending failback',
    args: ['node/n1', 'n3'],
    status: 0,
    output: /^node n3 has no pending failback; nothing to do\nnode n1 has failed back\n$/,
    patched: ['n1'],
  },
  {
    name: 'selects every pending node with --all',
    options: { all: true },
    status: 0,
    output: /^node n1 has failed back\nnode n2 has failed back\n$/,
    patched: ['n1', 'n2'],
  },
  {
    name: 'says how to repeat the request if a speaker does not confirm it',
    args: ['n1'],
    reaction: 'nothing',
    status: 2,
    output: /^error: timed out before n1 confirmed[^]*run: kubectl metallb failback n1\n$/,
    patched: ['n1'],
  },
  {
    name: 'does not take a deleted ConfigurationState for a confirmation',
    args: ['n1'],
    reaction: 'disappear',
    status: 2,
    output: /^error: timed out/,
    patched: ['n1'],
  },
  {
    name: 'writes nothing in a dry run',
    args: ['n1'],
    options: { dryRun: 'client' },
    status: 0,
    output: /^node n1 would fail back \(dry run\)\n$/,
    patched: [],
  },
  {
    name: 'writes nothing if one node is unknown',
    args: ['n1', 'n9'],
    status: 2,
    output: /n9 does not exist/,
    patched: [],
  },
  { name: 'needs a node or --all', status: 2, output: /either the names of nodes or --all/, patched: [] },
  {
    name: 'refuses a node together with --all',
    args: ['n1'],
    options: { all: true },
    status: 2,
    output: /either/,
    patched: [],
  },
]

for (const { name, args = [], options, reaction, status, output, patched } of CASES) {
  test(`failback ${name}`, async () => {
    const context = new FakeCommandContext()
    const { api } = context.cluster
    for (const node of ['n1', 'n2', 'n3']) {
      api.put(NODES, { metadata: { name: node } })
      api.put(CONFIGURATION_STATES, { metadata: getStateName(node), status: node === 'n3' ? {} : PENDING })
    }

    api.onWrite(({ name: node }) =>
      context.clock.after(1000, () => {
        if (reaction === 'disappear') api.delete(CONFIGURATION_STATES, getStateName(node))
        if (reaction === undefined) api.put(CONFIGURATION_STATES, { metadata: getStateName(node) })
      }),
    )

    const exitStatus = await context.run(() =>
      runFailback(context, args, { timeout: 30_000, dryRun: 'none', ...options }),
    )

    assert.equal(exitStatus, status)
    assert.match(`${context.stdout}${context.stderr}`, output)
    assert.deepEqual(
      api.writes.map((write) => write.name),
      patched,
    )
  })
}
