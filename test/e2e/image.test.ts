// SPDX-License-Identifier: Apache-2.0
/** Tests the container image archives, and runs their executables in a chroot that contains only the image. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import { assertBuiltWithGcc16 } from '../framework/image-compiler.ts'
import { mention } from '../framework/mention.ts'
import { SEARCH_PATH } from '../framework/netns/run-command.ts'

const ROOT = join(import.meta.dirname, '../..')
const IMAGES = join(ROOT, 'build/image')
const { version, dependencies }: { version: string; dependencies: Record<string, string> } = JSON.parse(
  readFileSync(join(ROOT, 'package.json'), 'utf8'),
)
const scratch = mkdtempSync(join(tmpdir(), 'metallb-image-'))
after(() => rmSync(scratch, { recursive: true }))

type Image = Readonly<{
  folder: string
  config: { User?: string; Entrypoint: string[]; Labels: Record<string, string> }
  tags: string[]
  layers: string[]
}>

function unpackImage(name: string): Image {
  const folder = join(scratch, name)
  mkdirSync(join(folder, 'root'), { recursive: true })
  execFileSync('tar', ['-xf', join(IMAGES, `${name}.tar`), '-C', folder])
  const [manifest]: { Config: string; RepoTags: string[]; Layers: string[] }[] = JSON.parse(
    readFileSync(join(folder, 'manifest.json'), 'utf8'),
  )
  assert.ok(manifest)
  for (const layer of manifest.Layers) execFileSync('tar', ['-xf', join(folder, layer), '-C', join(folder, 'root')])
  const { config }: { config: Image['config'] } = JSON.parse(readFileSync(join(folder, manifest.Config), 'utf8'))
  return { folder, config, tags: manifest.RepoTags, layers: manifest.Layers }
}

/** Runs a command in a chroot of the image as an unprivileged user. */
function runInImage(
  image: Image,
  ...command: readonly string[]
): { status: number | null; stdout: string; stderr: string } {
  const inside = ['--userspec=65534:65534', join(image.folder, 'root'), ...command]
  const { status, stdout, stderr } = spawnSync('chroot', inside, { encoding: 'utf8', env: { PATH: SEARCH_PATH } })
  return { status, stdout, stderr }
}

let controller: Image
let speaker: Image
let debug: Image
before(() => {
  execFileSync('make', ['image-debug'], { cwd: ROOT, stdio: 'pipe' })
  controller = unpackImage('controller')
  speaker = unpackImage('speaker')
  debug = unpackImage('speaker-debug')
})

test('the controller and speaker images share their layers and differ in entrypoint and user', () => {
  assert.deepEqual(controller.tags, [`localhost/metallb-ts/controller:v${version}`])
  assert.deepEqual(speaker.tags, [`localhost/metallb-ts/speaker:v${version}`])
  assert.deepEqual([controller.config.Entrypoint, controller.config.User], [['/controller'], '65534:65534'])
  assert.deepEqual([speaker.config.Entrypoint, speaker.config.User ?? ''], [['/speaker'], ''])
  assert.deepEqual(controller.layers, speaker.layers)
})

test('the images are labelled with the version in package.json', () => {
  for (const { config } of [controller, speaker, debug]) {
    assert.equal(config.Labels['org.opencontainers.image.version'], version)
  }
})

test('each entrypoint runs with only the files in its image', () => {
  assert.deepEqual(runInImage(controller, '/metallb', '--version'), {
    status: 0,
    stdout: `${CURRENT_BUILD}\n`,
    stderr: '',
  })
  assert.match(runInImage(controller, '/controller', '--help').stdout, mention('usage metallb controller'))
  assert.match(runInImage(speaker, '/speaker', '--help').stdout, mention('usage metallb speaker'))
  assert.match(runInImage(speaker, 'metallb', 'peers', '--help').stdout, mention('usage metallb peers'))
})

test('the controller and speaker images are at most 140 MB', () => {
  for (const name of ['controller', 'speaker']) {
    const { size } = statSync(join(IMAGES, `${name}.tar`))
    assert.ok(size <= 140e6, `${name}.tar has ${size} bytes`)
  }
})

test('the speaker image contains the nftables agent', () => {
  assert.match(runInImage(speaker, '/nftables-agent', '--help').stdout, mention('usage nftables-agent'))
})

// The -debug image has the layers of all others. The shim calls no function that could be fortified.
for (const { file, isFortified = true } of [
  { file: 'nftables-agent' },
  { file: 'usr/lib/metallb/metallb.node' },
  { file: 'usr/lib/metallb/launcher' },
  { file: 'usr/lib/metallb/tcpdump-shim.so', isFortified: false },
]) {
  test(`the images' /${file} is built with the hardening flags`, () => {
    const elf = execFileSync('readelf', ['--wide', '--all', join(debug.folder, 'root', file)], { encoding: 'utf8' })
    const marks = [/__stack_chk_fail/, /GNU_RELRO/, /BIND_NOW/, /Type: +DYN/, /GNU_STACK.* RW /]
    if (isFortified) marks.push(/__\w+_chk@/)
    assert.deepEqual(
      marks.filter((mark) => !mark.test(elf)),
      [],
    )
  })
}

test("the images' C code is compiled by GCC 16, and needs no newer glibc than they contain", () => {
  assertBuiltWithGcc16(join(debug.folder, 'root'))
})

test('the controller and speaker images contain the vtysh shim', () => {
  for (const image of [controller, speaker]) {
    const { status, stderr } = runInImage(image, 'vtysh', '-c', 'show running-config')
    assert.equal(status, 1)
    assert.match(stderr, mention('vtysh', 'unknown command', 'show running-config'))
  }
})

test("the image's launcher passes on the command's exit status", () => {
  assert.equal(runInImage(speaker, '/speaker', '--lb-clas=x').status, 2)
})

test('the image contains no shell and no file that the group or other users can write', () => {
  const root = join(controller.folder, 'root')

  assert.deepEqual(readdirSync(root).toSorted(), [
    'controller',
    'etc',
    'lib',
    'lib64',
    'metallb',
    'nftables-agent',
    'run',
    'speaker',
    'usr',
    'var',
  ])
  assert.deepEqual(readdirSync(join(root, 'usr/lib/metallb')).toSorted(), [
    'cli',
    'cli.cache',
    'issue-certificate-main.cjs',
    'launcher',
    'metallb.cache',
    'metallb.cjs',
    'metallb.node',
    'node',
    'page.html',
    'start.cjs',
  ])

  assert.equal(execFileSync('find', [root, '-perm', '/022', '!', '-type', 'l'], { encoding: 'utf8' }), '')
})

test("the -debug image adds network tools that work with a speaker's capabilities", () => {
  assert.deepEqual(debug.tags, [`localhost/metallb-ts/speaker:v${version}-debug`])
  assert.deepEqual(debug.layers.slice(0, speaker.layers.length), speaker.layers)

  const capabilityArgs = ['--bounding-set', '-all,+net_raw,+sys_chroot', '--inh-caps', '-all,+net_raw,+sys_chroot']
  const sandboxArgs = [
    '--net',
    'sh',
    '-c',
    'ip link set lo up && exec "$@"',
    'sh',
    'setpriv',
    ...capabilityArgs,
    'chroot',
  ]
  const runDebugTool = (command: string) => {
    const inside = [...sandboxArgs, join(debug.folder, 'root'), '/bin/sh', '-c', command]
    return spawnSync('unshare', inside, { encoding: 'utf8', timeout: 60_000, env: { PATH: SEARCH_PATH } })
  }

  assert.match(runDebugTool('ping -V').stdout, /iputils/)
  assert.match(runDebugTool('ip address show dev lo').stdout, /inet 127\.0\.0\.1/)
  assert.match(runDebugTool('nc -zv 127.0.0.1 179').stderr, /Connection refused/)
  assert.match(runDebugTool('ping -w 60 127.0.0.1 | tcpdump -i lo -c 1').stderr, /1 packet captured/)
})

test('the image contains the license of every component', () => {
  const licences = join(controller.folder, 'root/usr/share/doc/metallb')
  const expected = ['metallb-ts', 'node', 'libatomic1', 'libc6', 'libgcc-s1', 'libstdc++6', 'npm-packages']
  assert.deepEqual(readdirSync(licences).toSorted(), expected.toSorted())
  for (const name of expected) {
    assert.match(readFileSync(join(licences, name), 'utf8'), /licen[cs]e|permission to use/i, name)
  }
  const notices = readFileSync(join(licences, 'npm-packages'), 'utf8')
  for (const name of Object.keys(dependencies)) assert.ok(notices.includes(`=== ${name} `), name)
})

test('the -debug image contains the license of every Debian package', () => {
  const packages = readdirSync(join(debug.folder, 'root/var/lib/dpkg/status.d'))
  const licences = readdirSync(join(debug.folder, 'root/usr/share/doc/metallb'))
  assert.ok(packages.includes('tcpdump'))
  for (const name of packages) assert.ok(licences.includes(name), name)
})

test('make image leaves the archives alone if no input has changed', () => {
  const { mtimeMs } = statSync(join(IMAGES, 'speaker.tar'))
  execFileSync('make', ['image'], { cwd: ROOT, stdio: 'pipe' })
  assert.equal(statSync(join(IMAGES, 'speaker.tar')).mtimeMs, mtimeMs)
})
