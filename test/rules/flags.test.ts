// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that docs/flags.md lists exactly the flags and environment variables that the code defines, with the same
 * defaults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN, WAN } from '../../src/gossip/config.ts'
import { CONTROLLER_FLAGS, FLEET_FLAGS, IDLE_VARIABLES, SPEAKER_FLAGS } from '../../src/programs/flags/daemon-flags.ts'
import type { Flag } from '../../src/programs/flags/flag.ts'
import { RING_VARIABLES, ringDurationText } from '../../src/programs/speaker/ring/ring-config.ts'
import { parseRingFile } from '../../src/programs/speaker/ring/ring-config-file.ts'
import { read } from './tree.ts'

const PAGE = read('docs/flags.md')
const ROW = /^\| `--([\w-]+)` \| (\w+) \| (?:`([^`]*)` )?\| (?:`(\w+)` )?\| (.+) \|$/gm
const VARIABLE = /^\| `([A-Z_]+)` \| both \| (.+) \|$/gm

const IDLE = 'no effect: '
const rows = [...PAGE.matchAll(ROW)].map(([, name = '', of = '', initial = '', variable = '', meaning = '']) => ({
  shown: shown({ name, initial, variable, idle: meaning.startsWith(IDLE) ? meaning.slice(IDLE.length) : '' }),
  of,
}))

type Facts = Readonly<{ name: string; initial: string; variable: string; idle: string }>

function shown({ name, initial, variable, idle }: Facts): string {
  return `--${name}, default '${initial}', variable '${variable}', ${idle === '' ? 'has an effect' : idle}`
}

function expected([name, { initial, env = '', idle = '', ...flag }]: readonly [string, Flag<unknown>]): string {
  const text = flag.shown ?? (typeof initial === 'string' ? initial : JSON.stringify(initial))
  return shown({ name, initial: text === 'null' || text === '[]' ? '' : text, variable: env, idle })
}

const DAEMONS: readonly (readonly [string, Readonly<Record<string, Flag<unknown>>>])[] = [
  ['controller', CONTROLLER_FLAGS],
  ['speaker', SPEAKER_FLAGS],
  ['fleet', FLEET_FLAGS],
]
for (const [daemon, flags] of DAEMONS) {
  test(`docs/flags.md lists every ${daemon} flag with its default and environment variable`, () => {
    const listed = rows.filter(({ of }) => of === daemon || of === 'all' || (of === 'both' && daemon !== 'fleet'))
    assert.deepEqual(listed.map((row) => row.shown).toSorted(), Object.entries(flags).map(expected).toSorted())
  })
}

test('every flag row of docs/flags.md has the format that this test parses', () => {
  assert.equal(rows.length, [...PAGE.matchAll(/^\| `-/gm)].length)
})

test('docs/flags.md lists the environment variables that have no flag and no effect', () => {
  const listed = [...PAGE.matchAll(VARIABLE)].map(([, name = '', meaning = '']) => `${name}: ${meaning}`)
  const known = Object.entries(IDLE_VARIABLES).map(([name, reason]) => `${name}: ${IDLE}${reason}`)
  assert.deepEqual(listed.toSorted(), known.toSorted())
})

function ringRow(variable: (typeof RING_VARIABLES)[number]): string {
  const [lan, wan] = [LAN, WAN].map(({ [variable.field]: value }) =>
    variable.zero === null ? String(value) : ringDurationText(value),
  )
  return `${variable.name} LAN \`${lan}\`, WAN \`${wan}\`${variable.zero === 'off' ? ', `0` is off' : ''}`
}

test('docs/flags.md lists the MEMBERLIST_* variables with their LAN and WAN defaults', () => {
  const listed = [...PAGE.matchAll(/^\| `(\w+)` \| speaker \| .+; (LAN .+) \|$/gm)]
  assert.deepEqual(
    listed.map(([, name, defaults]) => `${name} ${defaults}`),
    RING_VARIABLES.map(ringRow),
  )
  assert.equal(listed.length, [...PAGE.matchAll(/^\| `MEMBERLIST_/gm)].length)
})

test('the memberlist config file in docs/flags.md equals the LAN preset, and the documented overrides yield the WAN preset', () => {
  const [, text = '', after = ''] = /^```json\n([\s\S]*?)^```\n([\s\S]*)/m.exec(PAGE) ?? []
  assert.deepEqual(parseRingFile(text), { ok: true, gossip: LAN, warnings: [] })
  const others = [...after.matchAll(/`(\w+)`\s(?:(\d+)(?![\dms])|(\d+m?s))/g)].map(([, name = '', count, time]) => {
    return [name, time ?? Number(count)] as const
  })
  const file: object = { ...JSON.parse(text), ...Object.fromEntries(others) }
  assert.deepEqual(parseRingFile(JSON.stringify(file)), { ok: true, gossip: WAN, warnings: [] })
})
