// SPDX-License-Identifier: Apache-2.0
/** Tests the artifacts of `make release` from the perspective of a user who has only those files. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse } from 'yaml'
import { runHelm } from '../../tools/generate/render-chart.ts'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import { assertBuiltWithGcc16 } from '../framework/image-compiler.ts'
import { mention } from '../framework/mention.ts'
import { waitUntil } from '../framework/netns/poll.ts'

const ROOT = join(import.meta.dirname, '../..')
const RELEASE = join(ROOT, 'build/release')
const REGISTRY = 'registry.example.org/team'
const { version }: { version: string } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
const NAMES = ['controller', 'speaker']
const IMAGES = NAMES.map((name) => `${REGISTRY}/metallb-ts/${name}:v${version}`)
const ALL_IMAGES = [...IMAGES, ...IMAGES.map((name) => `${name}-debug`)]
const ARCHITECTURES = ['amd64', 'arm64']
const MAX_IMAGE_BYTES = 140e6

type OciDescriptor = Readonly<{
  mediaType: string
  digest: string
  size: number
  platform?: { architecture: string }
  annotations?: Record<string, string>
}>
type OciManifest = Readonly<{ manifests?: OciDescriptor[]; config?: OciDescriptor; layers?: OciDescriptor[] }>

const scratch = mkdtempSync(join(tmpdir(), 'metallb-release-'))
after(() => rmSync(scratch, { recursive: true }))

const read = (name: string) => readFileSync(join(RELEASE, name), 'utf8')
const run = (executable: string, ...args: readonly string[]) =>
  execFileSync(executable, args, { cwd: RELEASE, encoding: 'utf8' })
const readBlob = (layout: string, { digest }: OciDescriptor) =>
  readFileSync(join(RELEASE, layout, 'blobs', digest.replace(':', '/')))
const readManifest = (layout: string, blob: OciDescriptor): OciManifest => JSON.parse(readBlob(layout, blob).toString())

before(() => execFileSync('make', ['release'], { cwd: ROOT, stdio: 'pipe', env: { ...process.env, REGISTRY } }))

test('SHA256SUMS has a correct checksum for every release file', () => {
  run('sha256sum', '--check', '--strict', '--quiet', 'SHA256SUMS')
  const files = readdirSync(RELEASE, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  assert.equal(read('SHA256SUMS').trim().split('\n').length, files.length - 1)
})

/**
 * Returns the digests of all blobs that are reachable from the given descriptors, and asserts that each blob matches
 * its digest.
 */
function verifyBlobs(layout: string, blobs: readonly OciDescriptor[]): string[] {
  return blobs.flatMap((blob) => {
    const content = readBlob(layout, blob)
    const digest = `sha256:${createHash('sha256').update(content).digest('hex')}`
    assert.deepEqual({ digest, size: content.length }, { digest: blob.digest, size: blob.size })
    if (!/(?:manifest|index)\.v1\+json$/.test(blob.mediaType)) return [digest]
    const { manifests = [], config, layers = [] }: OciManifest = JSON.parse(content.toString())
    return [digest, ...verifyBlobs(layout, [...manifests, ...(config ? [config] : []), ...layers])]
  })
}

for (const layout of ['images', 'chart']) {
  test(`the OCI layout ${layout}/ is complete and has no unreferenced blobs`, () => {
    const { manifests = [] }: OciManifest = JSON.parse(read(`${layout}/index.json`))
    const found = new Set(verifyBlobs(layout, manifests).map((digest) => digest.replace('sha256:', '')))
    assert.deepEqual([...found].toSorted(), readdirSync(join(RELEASE, layout, 'blobs/sha256')).toSorted())
  })
}

/** Returns the per-architecture images that the OCI layout has under a name. */
function listPlatformImages(name: string): OciDescriptor[] {
  const { manifests = [] }: OciManifest = JSON.parse(read('images/index.json'))
  const index = manifests.find(({ annotations }) => annotations?.['org.opencontainers.image.ref.name'] === name)
  assert.ok(index, name)
  return readManifest('images', index).manifests ?? []
}

test('the images, images.txt and the manifests use the same image names with the requested registry', () => {
  assert.equal(read('images.txt'), `${ALL_IMAGES.join('\n')}\n`)
  for (const name of ALL_IMAGES) {
    assert.deepEqual(
      listPlatformImages(name).map(({ platform }) => platform?.architecture),
      ARCHITECTURES,
    )
  }
  for (const [asset, source] of [
    ['install.yaml', 'metallb-native.yaml'],
    ['install-with-agent.yaml', 'with-agent/metallb-with-agent.yaml'],
  ] as const) {
    const manifests = read(asset)
    for (const name of IMAGES.slice(0, 2)) assert.ok(manifests.includes(`image: ${name}\n`), `${asset}: ${name}`)
    assert.doesNotMatch(manifests, /image: localhost\//)
    const committed = readFileSync(join(ROOT, 'deploy/manifests', source), 'utf8')
    assert.equal(manifests.replaceAll(`${REGISTRY}/`, 'localhost/'), committed)
  }
})

/** Unpacks an image and returns its root directory. */
function unpack(image: OciDescriptor): string {
  const root = join(scratch, image.digest.replace(':', '-'))
  if (existsSync(root)) return root
  mkdirSync(root)
  for (const layer of readManifest('images', image).layers ?? []) {
    execFileSync('tar', ['--extract', '--gzip', '--directory', root], { input: readBlob('images', layer) })
  }
  return root
}

type Sbom = Readonly<{
  bomFormat: string
  components: { name: string; purl: string }[]
  metadata: { component: { version: string } }
}>

for (const architecture of ARCHITECTURES) {
  test(`the ${architecture} images are within the size limit, and their SBOMs list every licensed component`, () => {
    for (const name of NAMES) {
      const images = listPlatformImages(`${REGISTRY}/metallb-ts/${name}:v${version}`)
      const image = images.find(({ platform }) => platform?.architecture === architecture)
      assert.ok(image)
      const root = unpack(image)
      assert.ok(Number.parseInt(run('du', '--summarize', '--bytes', root), 10) < MAX_IMAGE_BYTES)

      const sbom: Sbom = JSON.parse(read(`${name}-v${version}-${architecture}.cdx.json`))
      assert.equal(sbom.bomFormat, 'CycloneDX')
      assert.equal(sbom.metadata.component.version, image.digest)

      const directory = join(root, 'usr/share/doc/metallb')
      const licences = readdirSync(directory).flatMap((file) =>
        file === 'npm-packages' ? (readFileSync(join(directory, file), 'utf8').match(/(?<=^=== )\S+/gm) ?? []) : file,
      )
      assert.deepEqual(sbom.components.map((component) => component.name).toSorted(), licences.toSorted())

      const libc = readFileSync(join(root, 'var/lib/dpkg/status.d/libc6'), 'utf8')
      const [, libcVersion = ''] = /^Version: (.+)$/m.exec(libc) ?? []
      const wanted = `pkg:deb/debian/libc6@${encodeURIComponent(libcVersion)}?arch=${architecture}&`
      assert.ok(
        sbom.components.some(({ purl }) => purl.startsWith(wanted)),
        wanted,
      )
    }
  })
}

for (const [index, architecture] of ARCHITECTURES.entries()) {
  test(`the C code of the ${architecture} images is compiled by GCC 16, and needs no newer glibc than they contain`, () => {
    assertBuiltWithGcc16(unpack(listPlatformImages(`${IMAGES[1]}-debug`)[index] ?? assert.fail()))
  })
}

test('the CLI and the native addon of the arm64 image run under QEMU', () => {
  const [, image] = listPlatformImages(IMAGES[1] ?? '')
  assert.ok(image)
  const root = unpack(image)
  const node = (...args: readonly string[]) =>
    run('qemu-aarch64', '-L', root, join(root, 'usr/lib/metallb/node'), ...args)
  const bundle = join(root, 'usr/lib/metallb/start.cjs')
  assert.equal(node(bundle, '--version'), `${CURRENT_BUILD}\n`)
  assert.match(node(bundle, 'check', join(ROOT, 'examples/basics')), mention('no problems'))
  const load =
    'const m = { exports: {} }; process.dlopen(m, process.argv[1]); console.log(process.arch, typeof m.exports.tcpBind)'
  assert.equal(node('--eval', load, join(root, 'usr/lib/metallb/metallb.node')), 'arm64 function\n')
})

test('the nftables agent of the arm64 image runs under QEMU', () => {
  const root = unpack(listPlatformImages(IMAGES[1] ?? '')[1] ?? assert.fail())
  assert.match(run('qemu-aarch64', '-L', root, join(root, 'nftables-agent'), '--help'), mention('usage nftables-agent'))
})

test('the tools of the arm64 -debug image run under QEMU', () => {
  const root = unpack(listPlatformImages(`${IMAGES[1]}-debug`)[1] ?? assert.fail())
  const runTool = (path: string, ...args: readonly string[]) =>
    run('qemu-aarch64', '-L', root, join(root, path), ...args)
  assert.equal(runTool('bin/sh', '-c', 'echo hello'), 'hello\n')
  assert.match(runTool('bin/ip', '-V'), /iproute2/)
  assert.match(runTool('usr/lib/metallb/tcpdump', '--version'), /^tcpdump version/)
})

test('containerd imports the release image archive', async (t) => {
  const address = join(scratch, 'containerd.sock')
  const pathArgs = ['--root', join(scratch, 'containerd'), '--state', join(scratch, 'state'), '--address', address]
  const daemon = spawn('containerd', ['--config', '/dev/null', ...pathArgs], { stdio: 'ignore' })
  t.after(() => daemon.kill())
  const ctr = (...args: readonly string[]) => run('ctr', '--address', address, '--namespace', 'k8s.io', ...args)
  await waitUntil(() => existsSync(address), 'containerd listens')
  ctr('images', 'import', `metallb-ts-images-v${version}.tar`)
  const names = ctr('images', 'list', '--quiet').split('\n')
  assert.deepEqual(
    names.filter((name) => name.startsWith(REGISTRY)),
    ALL_IMAGES.toSorted(),
  ) // containerd also lists the images by digest.
})

test('the chart package, the repository index and the OCI artifact have the same digest', () => {
  const file = `metallb-${version}.tgz`
  const digest = createHash('sha256')
    .update(readFileSync(join(RELEASE, file)))
    .digest('hex')
  const { entries }: { entries: Record<string, { digest: string; urls: string[] }[]> } = parse(read('index.yaml'))
  assert.deepEqual(
    entries['metallb']?.map((entry) => [entry.digest, entry.urls]),
    [[digest, [file]]],
  )
  const { manifests: [artefact] = [] }: OciManifest = JSON.parse(read('chart/index.json'))
  assert.ok(artefact)
  assert.deepEqual(
    readManifest('chart', artefact).layers?.map((layer) => layer.digest),
    [`sha256:${digest}`],
  )
  const rendered = runHelm(['template', 'metallb', join(RELEASE, file), '--set', 'speaker.connectionForwarding=true'])
  for (const image of IMAGES) assert.ok(rendered.includes(`image: ${image}\n`), image)
})
