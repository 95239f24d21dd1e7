// SPDX-License-Identifier: Apache-2.0
/** Generates docs/reference/flags.md from the daemons' flag definitions, which `--help` also shows. */
import { DAEMONS } from '../../src/commands.ts'
import { IGNORED_ENV_VARIABLES } from '../../src/flags/daemon-flags.ts'
import type { Flag } from '../../src/flags/flag-types.ts'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import { formatMemberlistDuration, MEMBERLIST_ENV_VARIABLES } from '../../src/speaker/membership/config.ts'
import {
  CHART_KEYS,
  FILE_SECTIONS,
  type FlagSection,
  INTRODUCTION,
  MEMBERLIST_VARIABLE_DESCRIPTIONS,
  SECTIONS,
  VARIABLES_INTRODUCTION,
} from './flags-reference-text.ts'

const TEXT_FILE = 'tools/generate/flags-reference-text.ts'

/** One documented flag. `helmValues` holds the paths of the values that set it, and is empty if users cannot set it. */
export type FlagRow = Readonly<{ name: string; helmValues: readonly string[]; cells: readonly string[] }>

/** Returns the content of docs/reference/flags.md. Throws if the hand-written text lacks a daemon or names an unknown flag. */
export function emitFlagsReference(): string {
  const missing = DAEMONS.find(({ name }) => !hasOwnSection(name))
  if (missing) throw new Error(`${TEXT_FILE} has no section for the daemon ${missing.name}; add one`)

  const sections = SECTIONS.flatMap((section) => [
    `## ${section.heading}`,
    ...(section.introduction === undefined ? [] : [section.introduction]),
    formatTable(
      ['flag', 'Helm value', 'default', 'variable', 'description'],
      buildRows(section).map(({ cells }) => cells),
    ),
  ])

  const variables = formatTable(['variable', 'component', 'description'], listVariableRows())
  return [INTRODUCTION, ...sections, VARIABLES_INTRODUCTION, variables, FILE_SECTIONS].join('\n\n')
}

function hasOwnSection(daemon: string): boolean {
  return SECTIONS.some(({ daemons }) => daemons.length === 1 && daemons[0] === daemon)
}

/** Returns the flags of docs/reference/flags.md, in the order of the page. */
export function listFlagRows(): FlagRow[] {
  return SECTIONS.flatMap(buildRows)
}

function buildRows(section: FlagSection): FlagRow[] {
  const flags = listSectionFlags(section)
  const unknown = Object.keys(section.flags).find((name) => !flags.has(name))
  if (unknown !== undefined) {
    throw new Error(`${TEXT_FILE} describes --${unknown}, which is no flag of "${section.heading}"; remove or move it`)
  }

  const keys = section.daemons.map((daemon) => CHART_KEYS[daemon] ?? daemon)
  const extraArgs = `${keys.length > 1 ? 'COMPONENT' : keys.join()}.extraArgs`

  return [...flags].map(([name, flag]) => {
    const defaultHelm = flag.noEffectReason === undefined ? [extraArgs] : []
    const { helm = defaultHelm, note } = section.flags[name] ?? {}
    const paths = typeof helm === 'string' ? [] : helm

    const cells = [
      formatCode(`--${name}`),
      typeof helm === 'string' ? helm : paths.map(formatCode).join(', '),
      formatCode(formatDefault(flag)),
      formatCode(flag.env ?? ''),
      note === undefined ? describeFlag(flag) : `${describeFlag(flag)}. ${note}`,
    ]

    const helmValues = new Set(paths.flatMap((path) => keys.map((key) => path.replace('COMPONENT', key))))
    return { name, helmValues: [...helmValues], cells }
  })
}

/** Returns the flags that all daemons of a section share, without those that an earlier section lists for them. */
function listSectionFlags(section: FlagSection): Map<string, Flag<unknown>> {
  const coveringSections = SECTIONS.slice(0, SECTIONS.indexOf(section)).filter((earlier) =>
    section.daemons.every((daemon) => earlier.daemons.includes(daemon)),
  )
  const listed = new Set(coveringSections.flatMap((earlier) => [...listSectionFlags(earlier).keys()]))

  const [first, ...others] = DAEMONS.filter(({ name }) => section.daemons.includes(name))
  const shared = Object.entries(first?.flags ?? {}).filter(([name, flag]) =>
    others.every(({ flags }) => flags[name] === flag),
  )

  return new Map(shared.filter(([name]) => !listed.has(name)))
}

function formatDefault({ defaultValue, defaultText }: Flag<unknown>): string {
  const value: unknown = defaultText ?? (Array.isArray(defaultValue) ? defaultValue.join() : defaultValue) ?? ''
  return typeof value === 'string' ? value : JSON.stringify(value)
}

function describeFlag({ help, noEffectReason }: Flag<unknown>): string {
  return noEffectReason === undefined ? help.replaceAll(/--[\w-]+/g, formatCode) : `no effect: ${noEffectReason}`
}

function listVariableRows(): string[][] {
  const ignored = Object.entries(IGNORED_ENV_VARIABLES).map(([name, reason]) => [
    formatCode(name),
    'both',
    `no effect: ${reason}`,
  ])

  const memberlist = MEMBERLIST_ENV_VARIABLES.map(({ name, field, zero }) => {
    const formatValue = (value: number) => formatCode(zero === null ? String(value) : formatMemberlistDuration(value))
    const lan = formatValue(LAN_GOSSIP_CONFIG[field])
    const wan = formatValue(WAN_GOSSIP_CONFIG[field])
    const defaults = `LAN ${lan}, WAN ${wan}${zero === 'off' ? ', `0` is off' : ''}`
    return [formatCode(name), 'speaker', `${MEMBERLIST_VARIABLE_DESCRIPTIONS[name]}; ${defaults}`]
  })

  return [...ignored, ...memberlist]
}

function formatCode(text: string): string {
  return text === '' ? '' : `\`${text}\``
}

function formatTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  return [formatRow(header), `|${'---|'.repeat(header.length)}`, ...rows.map(formatRow)].join('\n')
}

function formatRow(cells: readonly string[]): string {
  return `|${cells.map((cell) => (cell === '' ? ' ' : ` ${cell.replaceAll('|', '\\|')} `)).join('|')}|`
}
