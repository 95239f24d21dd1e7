// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the web UI's detail panel, which shows the `explain` response for the selected object, or a cluster overview.
 */

import type { ExplainDocument, ExplainStep, Fact } from '../../advice/explain-document.ts'
import { type Finding, headOf } from '../../advice/finding.ts'
import {
  connectionsText,
  lookText,
  remarksIn,
  type ServiceRow,
  type StatusDocument,
} from '../../advice/status-document.ts'
import { type Child, element, faint } from './elements.ts'
import { timeText } from './move-list.ts'
import { serviceList } from './service-list.ts'
import { count } from './service-words.ts'

const MOST_FINDINGS = 50
const MARKS = { good: '✓', bad: '✕', plain: '·' } as const

/**
 * Renders an `explain` response in the detail panel: the result, related findings, suggested fix, reasoning and
 * history.
 */
export function explanation(document: ExplainDocument): readonly Child[] {
  const { answer, isTrouble, code, since, steps, remedy, history } = document
  const facts = [code, since === null ? null : `since ${timeText(since)}`].filter((text) => text !== null)
  const past = history.map(({ at, message }): Fact => ({ holds: null, about: timeText(at), text: message }))
  return [
    element('p', { class: isTrouble ? 'verdict bad' : 'verdict' }, capital(answer), '.'),
    ...(facts.length > 0 ? [faint(facts.join(', '))] : []),
    ...findingText(document.findings.filter((finding) => finding.code !== code || (finding.fix !== '' && !remedy))),
    ...(remedy
      ? [element('h3', {}, 'What would help'), element('pre', { tabindex: '0' }, remedy.fix), faint(remedy.message)]
      : []),
    ...steps.flatMap(stepText),
    ...(past.length > 0 ? stepText({ title: 'History', facts: past }) : []),
  ]
}

function stepText({ title, facts }: ExplainStep): readonly Child[] {
  const items = facts.map(({ holds, about, text }) => {
    const tone = holds === null ? 'plain' : holds ? 'good' : 'bad'
    const name = about === '' ? [] : [element('b', {}, about), ' ']
    return element(
      'li',
      { class: tone },
      element('span', { class: 'mark' }, MARKS[tone]),
      element('span', {}, ...name, text),
    )
  })
  return [element('h3', {}, title), element('ul', { class: 'facts' }, ...items)]
}

/**
 * Renders the cluster overview in the detail panel: the findings, with each cause listed once, and any configuration
 * that is not applied.
 */
export function aboutCluster(status: StatusDocument): readonly Child[] {
  const { findings, unchecked, heldBack, look, connections, globalServices, configured, leader, version } = status
  const sharing = (globalServices ?? []).map(({ service, traffic, message }): Fact => {
    const who = traffic === '' ? 'no cluster is known to serve it' : `served by ${traffic}`
    return { holds: null, about: service, text: [who, message].filter(Boolean).join(': ') }
  })
  return [
    ...(configured
      ? []
      : [element('p', { class: 'verdict bad' }, 'There are no valid pools, so no Service gets an address.')]),
    ...heldBack.map(({ message }) => element('p', { class: 'verdict bad' }, capital(message), '.')),
    ...(findings.length === 0
      ? [element('p', { class: 'verdict' }, 'Nothing has to be mended.')]
      : findingText(findings)),
    ...remarksIn(status.services).map((remark) => faint(`${remark}.`)),
    ...unchecked.map((why) => faint(`Not checked: ${why}.`)),
    ...(look ? stepText({ title: 'Layer 2', facts: [{ holds: null, about: '', text: lookText(look) }] }) : []),
    ...(connections
      ? stepText({ title: 'Open connections', facts: [{ holds: null, about: '', text: connectionsText(connections) }] })
      : []),
    ...(sharing.length > 0 ? stepText({ title: 'Shared by clusters', facts: sharing }) : []),
    faint('Select a Service, an address, a pool, a router or a node to see why it is as it is.'),
    faint(`${leader === null ? 'No controller leads' : `${leader} leads`}; version ${version}.`),
  ]
}

function findingText(findings: readonly Finding[]): readonly Child[] {
  const items = findings.slice(0, MOST_FINDINGS).map((finding) => {
    const { severity, message, code, fix } = finding
    const head = headOf(finding)
    const words = [...(head === '' ? [] : [element('b', {}, head), element('br', {})]), `${message} (${code})`]
    return element(
      'li',
      { class: 'bad' },
      element('span', { class: 'mark' }, severity === 'error' ? MARKS.bad : '!'),
      element('div', {}, ...words, ...(fix === '' ? [] : [element('pre', { tabindex: '0' }, fix)])),
    )
  })
  const left = findings.length - MOST_FINDINGS
  const more = left > 0 ? [faint(`And ${left} more.`)] : []
  return items.length === 0
    ? []
    : [element('h3', {}, 'To be mended'), element('ul', { class: 'facts' }, ...items), ...more]
}

/** Renders the Services that have an address in the selected range of a pool. */
export function aboutRange(rows: readonly ServiceRow[]): readonly Child[] {
  return [
    element('p', { class: 'verdict' }, `${count(rows.length, 'Service')} here.`),
    element('ul', { class: 'rows' }, ...serviceList(rows)),
  ]
}

function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
