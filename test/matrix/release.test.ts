// SPDX-License-Identifier: Apache-2.0
/**
 * Implements the stage `release`: publishes build/release/ to a registry next to an e2e cluster, and then uses it with
 * the commands of the documentation. The cases continue from each other.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import { before, test } from 'node:test'
import { parse } from 'yaml'
import manifest from '../../package.json' with { type: 'json' }
import { NPM_TARBALL } from '../../tools/build/package-cli.ts'
import { formatArchiveName, getHostPlatform } from '../../tools/release/krew-manifest.ts'
import { getNestedField } from '../framework/apiserver/nested-field.ts'
import { buildE2eCluster, type E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import { E2E_TIMEOUT_MS } from '../framework/cluster/e2e-fixture.ts'
import { type Registry, startClusterRegistry } from '../framework/cluster/registry.ts'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import { extractCommands } from '../framework/doc-commands.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
const RELEASE = join(ROOT, 'build/release')
const { version } = manifest
const ADDRESS = '192.168.1.240'
const IMAGES = readFileSync(join(RELEASE, 'images.txt'), 'utf8').trim().split('\n')

let cluster: E2eCluster
let registry: Registry
/** The user's working directory, with the keys and the downloaded files. */
let home = ''
/** The registry and the owner, as in `ghcr.io/OWNER`. */
let owner = ''

before(async () => {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  home = join(directory, 'user')
  mkdirSync(join(home, 'bin'), { recursive: true })
  for (const tool of ['helm', 'cosign', 'krew']) {
    const path = execFileSync(join(ROOT, `tools/third-party/build-${tool}`), { encoding: 'utf8' }).trim()
    symlinkSync(path, join(home, 'bin', tool === 'krew' ? 'kubectl-krew' : tool))
  }
  cluster = await buildE2eCluster(directory, (line) => process.stderr.write(`${line}\n`), { pullsImages: true })
  registry = await startClusterRegistry(cluster)
  owner = `${registry.host}/some-owner`
  await runInShell('cosign generate-key-pair && cosign generate-key-pair --output-key-prefix other')
})

/** Runs a shell command as the user, and returns its stdout. */
async function runInShell(line: string): Promise<string> {
  const { kubectl, kubeconfig } = cluster.server
  const variables = {
    PATH: [join(home, 'bin'), join(home, 'krew/bin'), dirname(kubectl), process.env['PATH']].join(':'),
    KUBECONFIG: kubeconfig,
    KREW_ROOT: join(home, 'krew'),
    KREW_NO_UPGRADE_CHECK: '1',
    COSIGN_PASSWORD: 'test',
    TUF_ROOT: join(home, 'tuf'),
    HELM_CACHE_HOME: join(home, 'helm'),
    npm_config_cache: join(home, 'npm-cache'),
    npm_config_prefix: join(home, 'npm'),
  }
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`)
  return await run(['env', `--chdir=${home}`, ...assignments, 'sh', '-c', line])
}

/** Returns the first command of a page that matches, with this release in place of the example. */
function findDocumentedCommand(page: string, pattern: RegExp): string {
  const line = extractCommands(readFileSync(join(ROOT, 'docs', page), 'utf8')).find((each) => pattern.test(each))
  assert.ok(line, `docs/${page} has no command that matches ${pattern}`)
  return line
    .replaceAll('registry.example.org', owner)
    .replaceAll('0.2.0', version)
    .replaceAll('linux-amd64', `linux-${getHostPlatform().arch}`)
}

const make = (target: string, variables: string) => runInShell(`${variables} make -s -C "${ROOT}" ${target}`)
const verify = (command: string, key: string, subject: string) =>
  runInShell(`cosign ${command} --allow-http-registry --rekor-threshold=0 --key ${key} ${subject}`)
const download = (...files: readonly string[]) => {
  for (const file of files) cpSync(join(RELEASE, file), join(home, file))
}

test('make publish pushes nothing if it cannot sign', async () => {
  await assert.rejects(
    make('publish', `REGISTRY_INSECURE=1 COSIGN_KEY=${home}/cosign.key COSIGN_PASSWORD=wrong`),
    /decrypt/,
  )
  const { host } = registry
  assert.deepEqual(await (await fetch(`http://${host}/v2/_catalog`)).json(), { repositories: [] })
})

test('make publish pushes every image for amd64 and arm64, under the lower-case name of the owner', async () => {
  await make('publish', `REGISTRY_INSECURE=1 COSIGN_KEY=${home}/cosign.key`)
  assert.ok(IMAGES.includes(`${owner}/metallb-ts/speaker:v${version}`))
  for (const image of IMAGES) {
    const inspect = `skopeo inspect --raw --tls-verify=false docker://${image}`
    assert.equal(await runInShell(`${inspect} | jq -r '.manifests[].platform.architecture'`), 'amd64\narm64\n')
  }
})

test("cosign verifies every image and the chart with the publisher's key, and not with another one", async () => {
  await runInShell(`${findDocumentedCommand('dev/release.md', /^cosign verify --key/)} --allow-http-registry`)
  for (const subject of [...IMAGES, `${owner}/charts/metallb:${version}`]) {
    await verify('verify', 'cosign.pub', subject)
    await assert.rejects(verify('verify', 'other.pub', subject), /signature/)
  }
})

test("the image of an architecture has a signature, and the release's SBOM as an attestation", async () => {
  const sbom: unknown = JSON.parse(readFileSync(join(RELEASE, `speaker-v${version}-arm64.cdx.json`), 'utf8'))
  const image = `${owner}/metallb-ts/speaker@${String(getNestedField(sbom, 'metadata', 'component', 'version'))}`
  await verify('verify', 'cosign.pub', image)
  const { payload }: { payload: string } = JSON.parse(
    await verify('verify-attestation --type cyclonedx', 'cosign.pub', image),
  )
  assert.deepEqual(getNestedField(JSON.parse(Buffer.from(payload, 'base64').toString()), 'predicate'), sbom)
})

test('cosign verifies SHA256SUMS, which covers the downloads, and rejects a modified copy', async () => {
  download(
    'SHA256SUMS',
    'SHA256SUMS.sigstore.json',
    'install.yaml',
    'install-with-agent.yaml',
    'krew.yaml',
    NPM_TARBALL,
    formatArchiveName(getHostPlatform()),
  )
  const command = findDocumentedCommand('dev/release.md', /^cosign verify-blob --key/)
  await runInShell(command)
  const checked = await runInShell(findDocumentedCommand('dev/release.md', /^sha256sum /))
  assert.equal(checked.match(/: OK$/gm)?.length, 5)
  appendFileSync(join(home, 'SHA256SUMS'), '\n')
  await assert.rejects(runInShell(command), /signature/)
})

test('helm install from the registry gives a Service an address that answers', async () => {
  const flags = `--plain-http -n metallb-system --create-namespace --set 'addresses={${ADDRESS}-192.168.1.250}'`
  await runInShell(`helm install metallb oci://${owner}/charts/metallb ${flags}`)
  await runInShell(`kubectl apply -f "${ROOT}/demo/cluster/manifests/web.yaml"`)
  const request = () =>
    cluster.client.run(['curl', '--fail', '--max-time', '2', `http://${ADDRESS}/`]).catch(() => undefined)
  assert.match(await pollUntil(request, () => `${ADDRESS} does not answer`, 2 * E2E_TIMEOUT_MS), /web-/)
  const images = await runInShell('kubectl get pods -n metallb-system -o jsonpath={.items[*].spec.containers[*].image}')
  assert.deepEqual(
    [...new Set(images.split(' '))].toSorted(),
    ['controller', 'speaker'].map((name) => `${owner}/metallb-ts/${name}:v${version}`),
  )
})

test('the npm tarball installs a plugin that reads the cluster', async () => {
  const install = findDocumentedCommand('guides/install-cli.md', /^npm install --global \.\/metallb-cli/)
  await runInShell(`"${ROOT}"/tools/third-party/${install} --offline --ignore-scripts`)
  const services = await runInShell(`PATH=${home}/npm/bin:$PATH kubectl metallb get services`)
  assert.ok(services.includes(ADDRESS), services)
})

test('krew installs the executable, which works with the cluster', async () => {
  await assert.rejects(runInShell('kubectl metallb version'), /unknown command/)
  await runInShell(findDocumentedCommand('guides/install-cli.md', /^kubectl krew install --manifest=.* --archive/))
  const getVersions = () => runInShell('kubectl metallb version').catch(() => undefined)
  assert.equal(
    await pollUntil(getVersions, () => 'kubectl metallb version fails', E2E_TIMEOUT_MS),
    `Client Version: ${CURRENT_BUILD}\nController Version: ${CURRENT_BUILD}\n`,
  )
  await runInShell('kubectl metallb ui -o snapshot.html')
  assert.ok(readFileSync(join(home, 'snapshot.html'), 'utf8').includes(ADDRESS))
  await runInShell(findDocumentedCommand('guides/install-cli.md', /^ln .*KREW_ROOT/))
  assert.match(await runInShell('kubectl __complete metallb drain node-'), /^node-1\nnode-2\nnode-3\n/)
})

test("the krew manifest points to the repository's release", () => {
  const krew: unknown = parse(readFileSync(join(home, 'krew.yaml'), 'utf8'))
  assert.equal(
    getNestedField(krew, 'spec', 'platforms', 0, 'uri'),
    `https://git.example.org/Some-Owner/metallb-ts/releases/download/v${version}/${formatArchiveName(getHostPlatform())}`,
  )
})

test("make publish-npm sends the package with the user's login, and nothing without one", async (t) => {
  const received: unknown[] = []
  const server = createServer((request, response) => {
    if (request.method !== 'PUT') return void response.writeHead(404).end('{}')
    void json(request).then((body) => {
      received.push([request.headers.authorization, getNestedField(body, 'name'), getNestedField(body, 'access')])
      return response.end('{}')
    })
  })
  t.after(() => server.close())
  await once(server.listen(4873, '127.0.0.1'), 'listening')
  const npmrc = join(home, 'npmrc')
  const variables = `npm_config_registry=http://127.0.0.1:4873/ npm_config_userconfig=${npmrc}`

  await assert.rejects(make('publish-npm', variables), /ENEEDAUTH/)
  appendFileSync(npmrc, '//127.0.0.1:4873/:_authToken=secret\n')
  await make('publish-npm', variables)

  assert.deepEqual(received, [['Bearer secret', '@some-owner/metallb-ts', 'public']])
})
