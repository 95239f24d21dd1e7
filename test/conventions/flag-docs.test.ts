// SPDX-License-Identifier: Apache-2.0
/** Checks the hand-written parts of docs/reference/flags.md, and that the guides give the Helm value of each flag that they mention. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import { asRecord } from '../../src/lib/unstructured.ts'
import { parseMemberlistConfigFile } from '../../src/speaker/membership/config-file.ts'
import { listFlagRows } from '../../tools/generate/emit-flags-reference.ts'
import { findViolations, readRepoFile } from '../framework/repo-files.ts'

const FLAGS_DOC = readRepoFile('docs/reference/flags.md')
const FLAG_ROWS = listFlagRows()
/**
 * Matches a flag at the start of a code span, or as an entry of a YAML list. After the name of a command, a flag such
 * as --port belongs to that command.
 */
const MENTION = /(?<=`|^ *- "?)--([\w-]+)/gm

/** Returns a message for each flag whose Helm value the page has neither as a dotted path nor as nested YAML keys. */
function checkHelmValuesOfFlags(markdown: string): string[] {
  const mentioned = new Set([...markdown.matchAll(MENTION)].map(([, name]) => name))
  const hasValue = (path: string) =>
    new RegExp(`(?<![\\w-])${path.replaceAll('.', '(?:\\.|:[^`]*?\\b)')}\\b`).test(markdown)
  return [...mentioned].flatMap((name) => {
    // Several daemons can have a flag of the same name.
    const helmValues = FLAG_ROWS.flatMap((flag) => (flag.name === name ? flag.helmValues : []))
    if (helmValues.length === 0 || helmValues.some(hasValue)) return []
    return `mentions --${name}, but not its Helm value ${helmValues.join(' or ')}`
  })
}

test('the memberlist config file in docs/reference/flags.md equals the LAN preset, and the documented overrides yield the WAN preset', () => {
  const [, text = '', after = ''] = /^```json\n([\s\S]*?)^```\n([\s\S]*)/m.exec(FLAGS_DOC) ?? []
  assert.deepEqual(parseMemberlistConfigFile(text), { ok: true, gossip: LAN_GOSSIP_CONFIG, warnings: [] })
  const wanOverrides = [...after.matchAll(/`(\w+)`\s(?:(\d+)(?![\dms])|(\d+m?s))/g)].map(
    ([, name = '', count, time]) => {
      return [name, time ?? Number(count)] as const
    },
  )
  const file: object = { ...JSON.parse(text), ...Object.fromEntries(wanOverrides) }
  assert.deepEqual(parseMemberlistConfigFile(JSON.stringify(file)), {
    ok: true,
    gossip: WAN_GOSSIP_CONFIG,
    warnings: [],
  })
})

test("every Helm value in docs/reference/flags.md is in the chart's schema", () => {
  const keys: unknown = parse(readRepoFile('deploy/helm/metallb/files/keys.yaml'))
  const exists = (path: string) => path.split('.').reduce((node, key) => asRecord(node)[key], keys) !== undefined
  const values = FLAG_ROWS.flatMap(({ helmValues }) => helmValues)
  assert.ok(values.length > 30)
  assert.deepEqual(
    values.filter((path) => !exists(path)),
    [],
  )
})

const isGuideForHelm = (path: string) => /^docs\/(?:(?:guides|tutorials|runbooks)\/.*|troubleshooting)\.md$/.test(path)

test('every daemon flag in a tutorial, guide or runbook comes with its Helm value', () => {
  assert.deepEqual(
    findViolations((_path, text) => checkHelmValuesOfFlags(text), isGuideForHelm),
    [],
  )
})

const MENTION_CASES: Readonly<{ name: string; text: string; isValid: boolean }>[] = [
  { name: 'a flag alone', text: 'Set `--l2-probes=false`.', isValid: false },
  { name: 'a flag with its value', text: 'Set `speaker.layer2.probes` (`--l2-probes`).', isValid: true },
  {
    name: 'a flag with its value in YAML',
    text: '`--l2-probes`\n```yaml\nspeaker:\n  layer2: {probes: false}\n```',
    isValid: true,
  },
  { name: 'a flag with a similar value', text: '`--l2-probes`, `speaker.dataPathProbes`', isValid: false },
  { name: 'a flag that needs extraArgs', text: 'Pass `--drain-on-cordon`.', isValid: false },
  { name: 'a flag in extraArgs', text: "--set 'speaker.extraArgs={--drain-on-cordon}'", isValid: true },
  { name: "a container's argument", text: '```yaml\nargs:\n  - --ml-wan-config\n```', isValid: false },
  { name: 'a flag of another program', text: 'Run `kubectl expose deployment web --port=80`.', isValid: true },
]
for (const { name, text, isValid } of MENTION_CASES) {
  test(`checkHelmValuesOfFlags ${isValid ? 'accepts' : 'rejects'} ${name}`, () => {
    assert.equal(checkHelmValuesOfFlags(text).length, isValid ? 0 : 1)
  })
}
