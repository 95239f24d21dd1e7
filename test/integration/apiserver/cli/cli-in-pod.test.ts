// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what the CLI connects to without flags or a kubeconfig. It looks at fixed paths and abstract sockets, so the
 * tests run in a sandbox.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { Command } from 'commander'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { createLocalDaemonOption, findLocalRunDirectory } from '../../../../src/cli/commands/local-daemon.ts'
import { getNestedString } from '../../../../src/lib/unstructured.ts'
import { startApiServer } from '../../../framework/apiserver/api-server.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'

/** The CLI reads it through the symbolic link /var/run. */
const ACCOUNT_DIRECTORY = '/run/secrets/kubernetes.io/serviceaccount'
const RUN_DIRECTORY = '/run/metallb'

test("connect uses the Pod's token, CA and namespace, unless there is a kubeconfig", async (t) => {
  runIp('link', 'set', 'lo', 'up')
  const server = await startApiServer()
  t.after(() => server.stop())
  const { hostname, port } = new URL(server.url)
  const env = { HOME: '/run', KUBERNETES_SERVICE_HOST: hostname, KUBERNETES_SERVICE_PORT: port }
  assert.throws(() => connect({}, env), /no kubeconfig found/)

  mkdirSync(ACCOUNT_DIRECTORY, { recursive: true })
  writeFileSync(`${ACCOUNT_DIRECTORY}/token`, `${server.getToken('speaker')}\n`)
  writeFileSync(`${ACCOUNT_DIRECTORY}/namespace`, 'shop')
  copyFileSync(server.caFile, `${ACCOUNT_DIRECTORY}/ca.crt`)
  const { api, objectNamespace } = connect({}, env)
  t.after(() => api.close())
  const review = await api.request({
    method: 'POST',
    path: '/apis/authentication.k8s.io/v1/selfsubjectreviews',
    body: {},
  })
  assert.equal(
    getNestedString(review, 'status', 'userInfo', 'username'),
    'system:serviceaccount:metallb-system:speaker',
  )
  assert.equal(objectNamespace, 'shop')
  assert.equal(connect({}, { ...env, KUBECONFIG: server.kubeconfig }).contextName, 'lab')
})

const FILE = `${RUN_DIRECTORY}/speaker.sock`
const ABSTRACT = '\0metallb-speaker'
const SOCKET_CASES: readonly Readonly<{
  name: string
  socket: string
  program?: string
  args?: readonly string[]
  kubeconfigVariable?: string
  isLocal: boolean
}>[] = [
  { name: 'the socket file', socket: FILE, isLocal: true },
  { name: 'the socket file and KUBECONFIG', socket: FILE, kubeconfigVariable: 'config', isLocal: true },
  { name: 'the socket file and --context', socket: FILE, args: ['--context', 'lab'], isLocal: false },
  { name: 'the socket file, as a kubectl plugin', socket: FILE, program: 'kubectl metallb', isLocal: false },
  { name: "another daemon's socket file", socket: `${RUN_DIRECTORY}/fleet.sock`, isLocal: false },
  { name: 'the abstract socket', socket: ABSTRACT, isLocal: true },
  { name: 'the abstract socket and KUBECONFIG', socket: ABSTRACT, kubeconfigVariable: 'config', isLocal: false },
  { name: 'an abstract socket with a longer name', socket: `${ABSTRACT}-2`, isLocal: false },
]
for (const { name, socket, program = 'metallb', args = [], kubeconfigVariable = '', isLocal } of SOCKET_CASES) {
  test(`findLocalRunDirectory selects ${isLocal ? 'the local daemon' : 'the API server'} with ${name}`, async (t) => {
    Object.assign(process.env, { KUBECONFIG: kubeconfigVariable, METALLB_RUN_DIR: '' })
    mkdirSync(RUN_DIRECTORY, { recursive: true })
    const listener = createServer().listen(socket)
    t.after(() => once(listener.close(), 'close'))
    await once(listener, 'listening')
    const command = new Command(program).option('--context <name>').addOption(createLocalDaemonOption())
    command.parse(args, { from: 'user' })
    assert.equal(findLocalRunDirectory(command, 'speaker'), isLocal ? RUN_DIRECTORY : undefined)
  })
}
