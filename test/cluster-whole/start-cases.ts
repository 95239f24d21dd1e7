// SPDX-License-Identifier: Apache-2.0
/** A new user with a cluster types what docs/start.md says, and then docs/help.md. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { before, test } from 'node:test'
import { run } from '../../lab/command.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { nginxImage } from '../../lab/whole-cluster/images.ts'
import { PATIENCE_MS } from '../../lab/whole-cluster/scene.ts'
import { buildWholeCluster, type WholeCluster } from '../../lab/whole-cluster/whole-cluster.ts'
import { helmProgram } from '../../tools/chart.ts'
import { commandsOf } from '../rules/commands.ts'

const ROOT = join(import.meta.dirname, '../..')
const HELP = readFileSync(join(ROOT, 'docs/help.md'), 'utf8')
/** The image of examples/basics/deployment.yaml. */
const NGINX = 'docker.io/library/nginx:1.14.2'

let cluster: WholeCluster
/** In the user's PATH. */
let bin = ''
before(async () => {
  const directory = sandboxDirectory()
  assert(directory, 'this is run by start.long.test.ts, in a sandbox')
  await settleIn()
  process.channel?.unref() // the launcher may wait for us, not we for it
  bin = join(directory, 'user')
  mkdirSync(bin)
  const archives = [await nginxImage(directory, NGINX)]
  cluster = await buildWholeCluster(directory, (line) => process.stdout.write(`${line}\n`), { archives })
})

test('its commands lead to an address that answers', async () => {
  const page = readFileSync(join(ROOT, 'docs/start.md'), 'utf8')
  const [, section = ''] = /^## You have a cluster$([\s\S]*?)^## /m.exec(page) ?? []
  const [loop = ''] = /^for [^]*?^done$/m.exec(section) ?? []
  await copyImages(loop)
  // The nodes have the images already, and this machine keeps its own /usr/local/bin.
  const lines = commandsOf(section.replace(loop, '')).filter((line) => !line.startsWith('make '))
  const typed = lines.map((line) => line.replace(/^sudo (cp .*) \/usr\/local\/bin\/$/, `$1 ${bin}`))
  assert.match(typed.at(-1) ?? '', /^curl /)
  for (const line of typed) {
    process.stdout.write(`$ ${line}\n${line.startsWith('curl ') ? await visit(line) : await type(line)}`)
  }
  assert.match(await until(status, () => 'the plugin does not say that all is fine', PATIENCE_MS), /1 announced/)
})

test('the first command of docs/help.md needs no plugin', async () => {
  rmSync(join(bin, 'kubectl-metallb'))
  const [first = ''] = commandsOf(HELP)
  assert.match(await type(first), /1 announced/)
})

test('after somebody has deleted the definitions, docs/help.md brings the pool back, and the address stays', async () => {
  const address = 'kubectl get service nginx-service -o jsonpath={.status.loadBalancer.ingress[0].ip}'
  const had = await type(address)
  const saving = commandsOf(HELP).find((line) => line.endsWith('> saved.json'))
  await type('kubectl get crd -o name | grep metallb.io | xargs kubectl delete')
  await type(`cd ${bin}; ${saving}`)
  await type('helm upgrade metallb deploy/helm/metallb -n metallb-system --reuse-values')
  const applied = await type(`kubectl apply -f ${bin}/saved.json`)
  assert.match(applied, /first-pool created\n.*example created\n/)
  assert.equal(await type(address), had)
  await visit(`curl http://${had}/`)
})

/** Undefined while something needs attention. */
const status = () => type('kubectl metallb status').catch(() => undefined)

/** The nodes have no sshd, so this `ssh` prints where it was sent and what it was given. */
async function copyImages(loop: string): Promise<void> {
  const files = 'mkdir -p build/image; for name in controller speaker; do echo $name > build/image/$name.tar; done'
  const sent = await type(`cd ${bin}; ${files}; ssh() { echo "$1 $(cat)"; }\n${loop}`)
  const nodes = await type('kubectl get nodes -o wide --no-headers')
  const addresses = [...nodes.matchAll(/ (\d+\.\d+\.\d+\.\d+) /g)].map(([, address]) => address)
  assert.ok(addresses.length > 1)
  assert.deepEqual(
    sent.trimEnd().split('\n'),
    addresses.flatMap((address) => [`root@${address} controller`, `root@${address} speaker`]),
  )
}

/** Runs a line in the checkout, as a user whose kubectl knows the cluster. */
async function type(line: string): Promise<string> {
  const { kubectl, kubeconfig } = cluster.server
  const path = [bin, dirname(kubectl), dirname(helmProgram())].join(':')
  const env = ['env', `--chdir=${ROOT}`, `PATH=${path}:${process.env['PATH']}`, `KUBECONFIG=${kubeconfig}`]
  return await run([...env, 'sh', '-c', line])
}

/** Runs a line on the client until the Pods are there. */
async function visit(line: string): Promise<string> {
  const attempt = async () => await cluster.client.run(['sh', '-c', line]).catch(() => undefined)
  return await until(attempt, () => `${line} gets no answer`, PATIENCE_MS)
}
