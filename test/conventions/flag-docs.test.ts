// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that docs/flags.md lists exactly the flags and environment variables that the code defines, with the same
 * defaults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONTROLLER_FLAGS, FLEET_FLAGS, IGNORED_ENV_VARIABLES, SPEAKER_FLAGS } from '../../src/flags/daemon-flags.ts'
import type { Flag } from '../../src/flags/flag-types.ts'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import { formatMemberlistDuration, MEMBERLIST_ENV_VARIABLES } from '../../src/speaker/membership/config.ts'
import { parseMemberlistConfigFile } from '../../src/speaker/membership/config-file.ts'
import { readRepoFile } from './repo-files.ts'

const FLAGS_DOC = readRepoFile('docs/flags.md')
const ROW = /^\| `--([\w-]+)` \| (\w+) \| (?:`([^`]*)` )?\| (?:`(\w+)` )?\| (.+) \|$/gm
const VARIABLE = /^\| `([A-Z_]+)` \| both \| (.+) \|$/gm

const NO_EFFECT_PREFIX = 'no effect: '
const rows = [...FLAGS_DOC.matchAll(ROW)].map(
  ([, name = '', component = '', initial = '', variable = '', meaning = '']) => ({
    shown: formatFlagSummary({
      name,
      initial,
      variable,
      idle: meaning.startsWith(NO_EFFECT_PREFIX) ? meaning.slice(NO_EFFECT_PREFIX.length) : '',
    }),
    component,
  }),
)

type FlagSummary = Readonly<{ name: string; initial: string; variable: string; idle: string }>

function formatFlagSummary({ name, initial, variable, idle }: FlagSummary): string {
  return `--${name}, default '${initial}', variable '${variable}', ${idle === '' ? 'has an effect' : idle}`
}

function formatDeclaredFlag([name, { defaultValue, env = '', noEffectReason = '', ...flag }]: readonly [
  string,
  Flag<unknown>,
]): string {
  const text = flag.defaultText ?? (typeof defaultValue === 'string' ? defaultValue : JSON.stringify(defaultValue))
  return formatFlagSummary({
    name,
    initial: text === 'null' || text === '[]' ? '' : text,
    variable: env,
    idle: noEffectReason,
  })
}

const DAEMONS: readonly Readonly<{ daemon: string; flags: Readonly<Record<string, Flag<unknown>>> }>[] = [
  { daemon: 'controller', flags: CONTROLLER_FLAGS },
  { daemon: 'speaker', flags: SPEAKER_FLAGS },
  { daemon: 'fleet', flags: FLEET_FLAGS },
]
for (const { daemon, flags } of DAEMONS) {
  test(`docs/flags.md lists every ${daemon} flag with its default and environment variable`, () => {
    const listed = rows.filter(
      ({ component }) => component === daemon || component === 'all' || (component === 'both' && daemon !== 'fleet'),
    )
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
