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
  return NAMES.filter((name) => !patterns.some((pattern) => name.search(pattern) >= 0))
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

const FILES: [string, string, readonly string[]][] = [
  ['the list that MetalLB ships', SHIPPED, omitNames('docker0', 'lo', 'cali12')],
  ['a flow sequence', 'announcedInterfacesToExclude: ["^docker.*", ^lo$]', omitNames('docker0', 'lo')],
  ['quotes', `announcedInterfacesToExclude:\n  - "^docker.*"\n  - '^lo$'\n`, omitNames('docker0', 'lo')],
  ['escapes in a quoted string', 'announcedInterfacesToExclude:\n- "^docker\\\\d$"\n', omitNames('docker0')],
  ['comments', `# ours\nannouncedInterfacesToExclude:\n# bridges\n- ^docker # and others\n`, omitNames('docker0')],
  ['a hash sign that does not start a comment', `announcedInterfacesToExclude:\n- a#b\n`, omitNames('a#b')],
  ['a quoted YAML boolean', `announcedInterfacesToExclude:\n- "true"\n`, omitNames('true')],
  ['CRLF line endings', 'announcedInterfacesToExclude:\r\n- ^lo$\r\n', omitNames('lo')],
  ['an empty list', 'announcedInterfacesToExclude: []\n', NAMES],
  ['a null list', 'announcedInterfacesToExclude:\n', NAMES],
  ['only an unrelated key', 'other: [a]\n', NAMES],
  ['an empty file', '', NAMES],
]
for (const [name, text, expected] of FILES) {
  test(`readExcludedInterfaces parses an excludel2.yaml that contains ${name}`, async () => {
    assert.deepEqual(await listRemaining(text), expected)
  })
}

test('readExcludedInterfaces returns no patterns if the file does not exist', async () => {
  assert.deepEqual(await readExcludedInterfaces('/nonexistent/excludel2.yaml'), [])
})

const INVALID_FILES: [string, string, RegExp][] = [
  [
    'an invalid regular expression',
    'announcedInterfacesToExclude: ["("]',
    /the regular expression "\(" cannot be used: error parsing regexp: missing closing \): `\(`$/,
  ],
  [
    'a number as an entry',
    'announcedInterfacesToExclude:\n- 12\n',
    /contains 12; each regular expression must be a string/,
  ],
  ['true', 'announcedInterfacesToExclude:\n- true\n', /contains true/],
  [
    'a string instead of a list',
    'announcedInterfacesToExclude: ^lo$\n',
    /expected one document with announcedInterfacesToExclude/,
  ],
  ['a top-level list', '- ^lo$\n', /expected one document/],
  ['invalid YAML', 'announcedInterfacesToExclude: [', /not valid YAML/],
]
for (const [name, text, expected] of INVALID_FILES) {
  test(`readExcludedInterfaces rejects an excludel2.yaml that contains ${name}, and names the file`, async () => {
    const path = writeExcludeFile(text)
    await assert.rejects(readExcludedInterfaces(path), (error: Error) => {
      assert.match(error.message, expected)
      return error.message.startsWith(`${path}: `)
    })
  })
}

/** Each case has a pattern in Go syntax, names that it matches, and names that it does not match. */
const PATTERNS: [string, readonly string[], readonly string[]][] = [
  ['^docker.*', ['docker0', 'docker'], ['mydocker0', 'Docker0']],
  ['^lo$', ['lo'], ['lo1', 'slo', '']],
  ['lxc', ['lxcbr0', 'my-lxc'], ['lx', 'LXC']],
  ['^cali.*|^tunl.*', ['cali12', 'tunl0'], ['eth0']],
  ['^[[:alpha:]]+[[:digit:]]{2,3}$', ['eth12', 'eth123'], ['eth1', 'eth1234', '12']],
  ['^(?i)ETH0$', ['eth0', 'EtH0'], ['eth1']],
  ['^(?P<kind>eth|ens)(?:\\d+)$', ['eth0', 'ens192'], ['enp3']],
  ['(a|a|a|a|a|a|a|a)*b$', ['aaab'], ['a'.repeat(1000)]],
]
for (const [source, matching, nonMatching] of PATTERNS) {
  test(`readExcludedInterfaces matches interface names against the Go regular expression ${source}`, async () => {
    const [pattern] = await readExcludedInterfaces(writeExcludeFile(`announcedInterfacesToExclude: ['${source}']`))
    const matched = [...matching, ...nonMatching].filter((name) => pattern && name.search(pattern) >= 0)
    assert.deepEqual(matched, matching)
  })
}
