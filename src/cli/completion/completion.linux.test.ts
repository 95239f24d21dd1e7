// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { KubeError } from '../../kube/api.ts'
import { IP_ADDRESS_POOLS, NAMESPACES, NODES, SERVICES } from '../../kube/api-resources.ts'
import { createProgram, PLUGIN_NAME } from '../commands/program.ts'
import { formatCompletions } from './main.ts'
import { planCompletion } from './plan-completion.ts'
import { COMPLETION_SCRIPTS } from './shell-scripts.ts'

function createContext(): FakeCommandContext {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  for (const name of ['node-1', 'node-2', 'node-$(reboot)']) api.put(NODES, { metadata: { name } })
  api.put(NAMESPACES, { metadata: { name: 'shop' } })
  api.put(IP_ADDRESS_POOLS, { metadata: { namespace: 'metallb-system', name: 'lan' } })
  api.put(SERVICES, { metadata: { namespace: 'default', name: 'web' }, spec: { type: 'LoadBalancer' } })
  api.put(SERVICES, { metadata: { namespace: 'default', name: 'internal' }, spec: { type: 'ClusterIP' } })
  api.put(SERVICES, { metadata: { namespace: 'shop', name: 'cart' }, spec: { type: 'LoadBalancer' } })
  return context
}

/** Returns the candidates without their descriptions, and the directive. A trailing space starts a new word. */
async function complete(line: string, { connect } = createContext()): Promise<string> {
  const plan = planCompletion(createProgram(PLUGIN_NAME), line.split(' '))
  const text = await formatCompletions(plan, { connect, listContexts: () => Promise.resolve(['lab', 'prod']) })
  return text.replaceAll(/\t.*/g, '').trimEnd().replaceAll('\n', ' ')
}

const CASES = [
  { name: 'commands', line: 'sim', expected: 'simulate :4' },
  { name: 'commands after a global flag', line: '--context status sim', expected: 'simulate :4' },
  { name: 'commands after help', line: 'help sim', expected: 'simulate :4' },
  { name: 'no hidden command', line: 'vty', expected: ':4' },
  { name: 'the kinds of history', line: 'history ', expected: 'service node :4' },
  { name: 'the nodes of history', line: 'history node node-2', expected: 'node-2 :4' },
  { name: 'subcommands', line: 'fleet st', expected: 'status :4' },
  { name: "a command's flags", line: 'simulate --th', expected: '--then :4' },
  { name: 'the flags that make status repeat', line: 'status --wa', expected: '--watch --wait :4' },
  { name: 'global flags', line: 'status --as', expected: '--as --as-group :4' },
  { name: 'the choices of a flag', line: 'prefix-list -o ', expected: 'frr bird cisco :4' },
  { name: 'a value after an equals sign', line: 'drain --dry-run=s', expected: 'server :4' },
  { name: 'contexts', line: 'status --context p', expected: 'prod :4' },
  { name: 'namespaces', line: 'explain -n ', expected: 'shop :4' },
  { name: 'files as arguments', line: 'check a.yaml ', expected: ':0' },
  { name: 'files as flag values', line: 'status --kubeconfig ', expected: ':0' },
  { name: 'nodes, except a name with shell syntax', line: 'drain --dry-run ', expected: 'node-1 node-2 :4' },
  { name: 'the kinds of explain', line: 'explain po', expected: 'pool :4' },
  { name: 'the names of the kind before them', line: 'explain pool ', expected: 'lan :4' },
  { name: 'the names of a kind in the plural', line: 'get pools ', expected: 'lan :4' },
  { name: 'LoadBalancer Services', line: 'explain svc ', expected: 'web shop/cart :4' },
  { name: 'a Service with the current namespace', line: 'move web def', expected: 'default/web :4' },
  { name: 'a Service after svc/', line: 'move svc/w', expected: 'svc/web :4' },
  { name: 'nothing after the last argument', line: 'move a b ', expected: ':4' },
]
for (const { name, line, expected } of CASES) {
  test(`completion offers ${name}`, async () => assert.equal(await complete(line), expected))
}

const FAILURES = [
  { name: "a tenant's own Services", code: 'forbidden', expected: 'web :4' },
  { name: 'no names if the cluster is unavailable', code: 'unavailable', expected: ':4' },
] as const
for (const { name, code, expected } of FAILURES) {
  test(`completion offers ${name}`, async (t) => {
    const context = createContext()
    const error = new KubeError({ code, status: 0, retryAfterMs: null }, code)
    t.mock.method(context.cluster.api, 'request').mock.mockImplementationOnce(() => Promise.reject(error))
    assert.equal(await complete('move ', context), expected)
  })
}

test('the bash completion script passes the typed words on, and takes the candidates literally', () => {
  const script = `${COMPLETION_SCRIPTS.bash}
    metallb() { printf '<%s>\\tdescription\\n' "$@"; echo '$(echo evaluated)'; echo :4; }
    COMP_LINE='metallb status -o=json ' COMP_POINT=23 _metallb
    echo "\${COMPREPLY[*]}"`
  const output = execFileSync('bash', ['-c', script], { encoding: 'utf8' })
  assert.equal(output, '<__complete> <status> <-o=json> <> $(echo evaluated)\n')
})
