// SPDX-License-Identifier: Apache-2.0
/** Merges the speakers' L2 probe results into the controller's view of Services. */
import { textAt } from '../lib/unchecked.ts'
import type { Model } from '../model/model.ts'
import { type AddressFlaw, FLAW_CODES, type LookReport, readLookReport } from './look-report.ts'
import type { LookSummary, ServiceRow } from './status-document.ts'

const WORST_FIRST = ['unchecked', 'inside'] as const

/** L2 probe reports, keyed by the name of the reporting node. */
export type LookReports = ReadonlyMap<string, LookReport>

/** Parses the L2 probe report of each speaker's ConfigurationState, keyed by node name. */
export function looksIn(states: readonly unknown[]): LookReports {
  return new Map(
    states.flatMap((state) => {
      const [, node] = /^speaker-(.+)/.exec(textAt(state, 'metadata', 'name')) ?? []
      return node === undefined ? [] : [[node, readLookReport(state)] as const]
    }),
  )
}

/**
 * Returns the L2 probe reports of the speakers that are still running. A dead speaker cannot retract its stale report.
 */
export function liveReports(
  reports: LookReports | null,
  { model, speakers }: Readonly<{ model: Model | null; speakers: ReadonlyMap<string, unknown> | null }>,
): LookReports {
  const isLive = (node: string) => model?.nodes.get(node)?.isLost === false && speakers?.has(node) !== false
  return new Map([...(reports ?? [])].filter(([node]) => isLive(node)))
}

/**
 * Returns a function that merges L2 probe results into a Service's status row. A failed probe of one of its addresses
 * marks the Service as unhealthy, unless it already has another problem. A Layer 2 Service without a failure gets the
 * probe result in `check`.
 */
export function heardIn(reports: LookReports): (row: ServiceRow) => ServiceRow {
  const flaws = new Map<string, AddressFlaw>()
  for (const report of reports.values()) {
    for (const [ip, flaw] of report.flaws) if (rank(flaw) < rank(flaws.get(ip))) flaws.set(ip, flaw)
  }
  const results = new Set(
    [...reports.values()].flatMap(({ checked }) =>
      [...checked].map(([ip, { result, node }]) => `${ip} ${result} ${node}`),
    ),
  )
  const checkOf = ({ addresses, announcers }: ServiceRow): Pick<ServiceRow, 'check'> => {
    const owner = announcers?.find(({ protocol }) => protocol === 'layer2')?.node
    if (owner === undefined) return {}
    const all = new Set(
      addresses.map((ip) => {
        if (results.has(`${ip} OK ${owner}`)) return 'seen'
        return results.has(`${ip} Unverified ${owner}`) ? 'inside' : 'unchecked'
      }),
    )
    return { check: WORST_FIRST.find((result) => all.has(result)) ?? 'seen' }
  }
  return (row) => {
    const ip = row.addresses.find((one) => flaws.has(one))
    const flaw = flaws.get(ip ?? '')
    if (!flaw) return { ...row, ...checkOf(row) }
    if (row.state !== 'announced' && row.state !== 'assigned' && row.state !== 'refused') return row
    const state = flaw.code === 'addressDark' ? 'silent' : 'disputed'
    return { ...row, state, code: flaw.code, message: `${ip}: ${flaw.sentence}`, since: null }
  }
}

function rank(flaw: AddressFlaw | undefined): number {
  return flaw ? FLAW_CODES.indexOf(flaw.code) : FLAW_CODES.length
}

/**
 * Counts the Layer 2 addresses per probe result, from rows that `createProbeResultMerger` has processed. Returns null
 * if no address is announced on Layer 2.
 */
export function lookSummary(reports: LookReports, services: readonly ServiceRow[]): LookSummary | null {
  const onLayer2 = services.filter(({ announcers }) => announcers?.some(({ protocol }) => protocol === 'layer2'))
  const checks = new Map(onLayer2.flatMap(({ addresses, check }) => addresses.map((ip) => [ip, check] as const)))
  if (checks.size === 0) return null
  const counts = { seen: 0, wrong: 0, inside: 0, unchecked: 0 }
  for (const check of checks.values()) counts[check ?? 'wrong']++
  const all = [...reports.values()]
  const warnings = [...new Set(all.map(({ proxies }) => proxies))].filter((sentence) => sentence !== '')
  return { ...counts, warnings }
}
