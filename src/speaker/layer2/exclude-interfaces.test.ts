// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, test } from 'node:test'
import { readExcludedInterfaces } from './exclude-interfaces.ts'

const cleanUps: (() => unknown)[] = []
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp()
})

function writeExcludeFile(text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-exclude-'))
  cleanUps.push(() => rmSync(directory, { recursive: true, force: true }))
  writeFileSync(join(directory, 'excludel2.yaml'), text)
  return join(directory, 'excludel2.yaml')
}

const NAMES = ['eth0', 'docker0', 'lo', 'cali12', 'true', '12', 'a#b', 'a b']
const listRemaining = async (text: string) => {
  const patterns = await readExcludedInterfaces(writeExcludeFile(text))
  return NAMES.filter((name) => !patterns.some((pattern) => pattern.test(name)))
}
const omitNames = (...excluded: readonly string[]) => NAMES.filter((name) => !excluded.includes(name))

/** The list from MetalLB's manifests, formatted as it is there. */
const SHIPPED = `announcedInterfacesToExclude:
${'docker.* cbr.* dummy.* virbr.* lxcbr.* veth.* lo$ cali.* tunl.* flannel.* kube-ipvs.* cni.* nodelocaldns.* lxc.*'
  .split(' ')
  .map((pattern) => `- ^${pattern}\n`)
  .join('')}`

// This test must run first, because a module that was already imported is not loaded again.
test('readExcludedInterfaces parses the list in the shipped manifest without loading the YAML library', async () => {
  const manifest = readFileSync(join(import.meta.dirname, '../../../deploy/manifests/metallb-native.yaml'), 'utf8')
  const [text = ''] = manifest.split('excludel2.yaml: |\n')[1]?.split('---') ?? []
  const imported: string[] = []
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      imported.push(specifier)
      return next(specifier, context)
    },
  })
  const remaining = await listRemaining(text.replaceAll(/^ {4}/gm, ''))
  hooks.deregister()
  assert.deepEqual([remaining, imported], [omitNames('docker0', 'lo', 'cali12'), []])
})

const FILES: Readonly<{ name: string; text: string; expected: readonly string[] }>[] = [
  { name: 'the list that MetalLB ships', text: SHIPPED, expected: omitNames('docker0', 'lo', 'cali12') },
  {
    name: 'a flow sequence',
    text: 'announcedInterfacesToExclude: ["^docker.*", ^lo$]',
    expected: omitNames('docker0', 'lo'),
  },
  {
    name: 'quotes',
    text: `announcedInterfacesToExclude:\n  - "^docker.*"\n  - '^lo$'\n`,
    expected: omitNames('docker0', 'lo'),
  },
  {
    name: 'escapes in a quoted string',
    text: 'announcedInterfacesToExclude:\n- "^docker\\\\d$"\n',
    expected: omitNames('docker0'),
  },
  {
    name: 'comments',
    text: `# ours\nannouncedInterfacesToExclude:\n# bridges\n- ^docker # and others\n`,
    expected: omitNames('docker0'),
  },
  {
    name: 'a hash sign that does not start a comment',
    text: `announcedInterfacesToExclude:\n- a#b\n`,
    expected: omitNames('a#b'),
  },
  { name: 'a quoted YAML boolean', text: `announcedInterfacesToExclude:\n- "true"\n`, expected: omitNames('true') },
  { name: 'CRLF line endings', text: 'announcedInterfacesToExclude:\r\n- ^lo$\r\n', expected: omitNames('lo') },
  { name: 'an empty list', text: 'announcedInterfacesToExclude: []\n', expected: NAMES },
  { name: 'a null list', text: 'announcedInterfacesToExclude:\n', expected: NAMES },
  { name: 'only an unrelated key', text: 'other: [a]\n', expected: NAMES },
  { name: 'an empty file', text: '', expected: NAMES },
]
for (const { name, text, expected } of FILES) {
  test(`readExcludedInterfaces parses an excludel2.yaml that contains ${name}`, async () => {
    assert.deepEqual(await listRemaining(text), expected)
  })
}

test('readExcludedInterfaces returns no patterns if the file does not exist', async () => {
  assert.deepEqual(await readExcludedInterfaces('/nonexistent/excludel2.yaml'), [])
})

const INVALID_FILES: Readonly<{ name: string; text: string; expected: RegExp }>[] = [
  {
    name: 'an invalid regular expression',
    text: 'announcedInterfacesToExclude: ["("]',
    expected: /the regular expression "\(" cannot be used: error parsing regexp: missing closing \): `\(`$/,
  },
  {
    name: 'a number as an entry',
    text: 'announcedInterfacesToExclude:\n- 12\n',
    expected: /contains 12; each regular expression must be a string/,
  },
  { name: 'true', text: 'announcedInterfacesToExclude:\n- true\n', expected: /contains true/ },
  {
    name: 'a string instead of a list',
    text: 'announcedInterfacesToExclude: ^lo$\n',
    expected: /expected one document with announcedInterfacesToExclude/,
  },
  { name: 'a top-level list', text: '- ^lo$\n', expected: /expected one document/ },
  { name: 'invalid YAML', text: 'announcedInterfacesToExclude: [', expected: /not valid YAML/ },
]
for (const { name, text, expected } of INVALID_FILES) {
  test(`readExcludedInterfaces rejects an excludel2.yaml that contains ${name}, and names the file`, async () => {
    const path = writeExcludeFile(text)
    await assert.rejects(readExcludedInterfaces(path), (error: Error) => {
      assert.match(error.message, expected)
      return error.message.startsWith(`${path}: `)
    })
  })
}

/** Each case has a pattern in Go syntax, names that it matches, and names that it does not match. */
const PATTERNS: Readonly<{ source: string; matching: readonly string[]; nonMatching: readonly string[] }>[] = [
  { source: '^docker.*', matching: ['docker0', 'docker'], nonMatching: ['mydocker0', 'Docker0'] },
  { source: '^lo$', matching: ['lo'], nonMatching: ['lo1', 'slo', ''] },
  { source: 'lxc', matching: ['lxcbr0', 'my-lxc'], nonMatching: ['lx', 'LXC'] },
  { source: '^cali.*|^tunl.*', matching: ['cali12', 'tunl0'], nonMatching: ['eth0'] },
  { source: '^[[:alpha:]]+[[:digit:]]{2,3}$', matching: ['eth12', 'eth123'], nonMatching: ['eth1', 'eth1234', '12'] },
  { source: '^(?i)ETH0$', matching: ['eth0', 'EtH0'], nonMatching: ['eth1'] },
  { source: '^(?P<kind>eth|ens)(?:\\d+)$', matching: ['eth0', 'ens192'], nonMatching: ['enp3'] },
  { source: '(a|a|a|a|a|a|a|a)*b$', matching: ['aaab'], nonMatching: ['a'.repeat(1000)] },
]
for (const { source, matching, nonMatching } of PATTERNS) {
  test(`readExcludedInterfaces matches interface names against the Go regular expression ${source}`, async () => {
    const [pattern] = await readExcludedInterfaces(writeExcludeFile(`announcedInterfacesToExclude: ['${source}']`))
    const matched = [...matching, ...nonMatching].filter((name) => pattern?.test(name))
    assert.deepEqual(matched, matching)
  })
}
