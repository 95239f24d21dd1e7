// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that docs/flags.md lists exactly the flags and environment variables that the code defines, with the same
 * defaults, and that the guides give the Helm value of each flag that they mention.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import { CONTROL_PLANE_FLAGS } from '../../src/features/control-plane/flags.ts'
import { FLEET_FLAGS } from '../../src/features/fleet/flags.ts'
import { CONTROLLER_FLAGS, IGNORED_ENV_VARIABLES, SPEAKER_FLAGS } from '../../src/flags/daemon-flags.ts'
import type { Flag } from '../../src/flags/flag-types.ts'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import { asRecord } from '../../src/lib/unstructured.ts'
import { formatMemberlistDuration, MEMBERLIST_ENV_VARIABLES } from '../../src/speaker/membership/config.ts'
import { parseMemberlistConfigFile } from '../../src/speaker/membership/config-file.ts'
import { checkHelmValuesOfFlags, parseFlagRows } from './flag-docs.ts'
import { findViolations, readRepoFile } from './repo-files.ts'

const FLAGS_DOC = readRepoFile('docs/flags.md')
const VARIABLE = /^\| `([A-Z_]+)` \| both \| (.+) \|$/gm

const NO_EFFECT_PREFIX = 'no effect: '
const flagRows = parseFlagRows(FLAGS_DOC)
const rows = flagRows.map(({ name, daemons, initial, variable, description }) => ({
  shown: formatFlagSummary({
    name,
    initial,
    variable,
    idle: description.startsWith(NO_EFFECT_PREFIX) ? description.slice(NO_EFFECT_PREFIX.length) : '',
  }),
  daemons,
}))

type FlagSummary = Readonly<{ name: string; initial: string; variable: string; idle: string }>

function formatFlagSummary({ name, initial, variable, idle }: FlagSummary): string {
  return `--${name}, default '${initial}', variable '${variable}', ${idle === '' ? 'has an effect' : idle}`
}

function formatDeclaredFlag([name, { defaultValue, env = '', noEffectReason = '', ...flag }]: readonly [
  string,
  Flag<unknown>,
]): string {
  const value: unknown = Array.isArray(defaultValue) ? defaultValue.join() : defaultValue
  const text = flag.defaultText ?? (typeof value === 'string' ? value : JSON.stringify(value))
  return formatFlagSummary({
    name,
    initial: text === 'null' ? '' : text,
    variable: env,
    idle: noEffectReason,
  })
}

const DAEMONS: readonly Readonly<{ daemon: string; flags: Readonly<Record<string, Flag<unknown>>> }>[] = [
  { daemon: 'controller', flags: CONTROLLER_FLAGS },
  { daemon: 'speaker', flags: SPEAKER_FLAGS },
  { daemon: 'fleet', flags: FLEET_FLAGS },
  { daemon: 'controlPlane', flags: CONTROL_PLANE_FLAGS },
]
for (const { daemon, flags } of DAEMONS) {
  test(`docs/flags.md lists every ${daemon} flag with its default and environment variable`, () => {
    const listed = rows.filter(({ daemons }) => daemons.includes(daemon))
    assert.deepEqual(
      listed.map((row) => row.shown).toSorted(),
      Object.entries(flags).map(formatDeclaredFlag).toSorted(),
    )
  })
}

test('every flag row of docs/flags.md has the format that this test parses', () => {
  assert.equal(rows.length, [...FLAGS_DOC.matchAll(/^\| `-/gm)].length)
})

test('docs/flags.md lists the environment variables that have no flag and no effect', () => {
  const listed = [...FLAGS_DOC.matchAll(VARIABLE)].map(([, name = '', meaning = '']) => `${name}: ${meaning}`)
  const known = Object.entries(IGNORED_ENV_VARIABLES).map(([name, reason]) => `${name}: ${NO_EFFECT_PREFIX}${reason}`)
  assert.deepEqual(listed.toSorted(), known.toSorted())
})

function formatMemberlistRow(variable: (typeof MEMBERLIST_ENV_VARIABLES)[number]): string {
  const [lan, wan] = [LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG].map(({ [variable.field]: value }) =>
    variable.zero === null ? String(value) : formatMemberlistDuration(value),
  )
  return `${variable.name} LAN \`${lan}\`, WAN \`${wan}\`${variable.zero === 'off' ? ', `0` is off' : ''}`
}

test('docs/flags.md lists the MEMBERLIST_* variables with their LAN and WAN defaults', () => {
  const listed = [...FLAGS_DOC.matchAll(/^\| `(\w+)` \| speaker \| .+; (LAN .+) \|$/gm)]
  assert.deepEqual(
    listed.map(([, name, defaults]) => `${name} ${defaults}`),
    MEMBERLIST_ENV_VARIABLES.map(formatMemberlistRow),
  )
  assert.equal(listed.length, [...FLAGS_DOC.matchAll(/^\| `MEMBERLIST_/gm)].length)
})

test('the memberlist config file in docs/flags.md equals the LAN preset, and the documented overrides yield the WAN preset', () => {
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

test("every Helm value in docs/flags.md is in the chart's schema", () => {
  const keys: unknown = parse(readRepoFile('deploy/helm/metallb/files/keys.yaml'))
  const exists = (path: string) => path.split('.').reduce((node, key) => asRecord(node)[key], keys) !== undefined
  const values = flagRows.flatMap(({ helmValues }) => helmValues)
  assert.ok(values.length > 30)
  assert.deepEqual(
    values.filter((path) => !exists(path)),
    [],
  )
})

// Without Kubernetes there is no Helm.
const isGuideForHelm = (path: string) =>
  /^docs\/(?:(?:guides|tutorials|runbooks)\/.*|help)\.md$/.test(path) && path !== 'docs/guides/without-kubernetes.md'

test('every daemon flag in a tutorial, guide or runbook comes with its Helm value', () => {
  assert.deepEqual(
    findViolations((_path, text) => checkHelmValuesOfFlags(text, flagRows), isGuideForHelm),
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
    assert.equal(checkHelmValuesOfFlags(text, flagRows).length, isValid ? 0 : 1)
  })
}
