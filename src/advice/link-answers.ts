// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the result of an on-demand ARP/NDP probe. A speaker sends the probe for `metallb who-has`, and `explain
 * address` evaluates the replies.
 */
import { fieldAt, listAt, textAt } from '../lib/unchecked.ts'
import type { ExplainStep, Fact } from './explain-document.ts'
import type { ServiceRow } from './status-document.ts'

export type LinkAnswers = Readonly<{
  /**
   * The node that sent the probe, and its interface. `link` is '' if the node has no interface in the address's subnet.
   */
  node: string
  link: string
  /** Whether the probing node announces the address itself. It does not receive its own reply. */
  isOwner: boolean
  /** No probe was sent: probes are turned off, or the interface has no permanent address. */
  isSkipped?: boolean
  nodes: readonly string[]
  /** MAC addresses of responders that are not cluster nodes. */
  strangers: readonly string[]
}>

const NAME = /^[\w.:@-]{1,253}$/
const MOST_ANSWERS = 8

/**
 * Parses the JSON output of `metallb who-has`, which may come from a compromised speaker. Returns null if it is
 * invalid.
 */
export function readLinkAnswers(json: string): LinkAnswers | null {
  let read: unknown
  try {
    read = JSON.parse(json)
  } catch {
    return null
  }
  const [node, link] = [textAt(read, 'node'), textAt(read, 'link')]
  const namesAt = (field: string) =>
    listAt(read, field)
      .slice(0, MOST_ANSWERS)
      .flatMap((one) => (typeof one === 'string' && NAME.test(one) ? one : []))
  if (!NAME.test(node) || (link !== '' && !NAME.test(link))) return null
  const isOwner = fieldAt(read, 'isOwner') === true
  const skipped = fieldAt(read, 'isSkipped') === true && { isSkipped: true }
  return { node, link, isOwner, ...skipped, nodes: namesAt('nodes'), strangers: namesAt('strangers') }
}

/**
 * Builds the `explain address` step that lists the hosts that replied to an ARP/NDP probe. `users` are the Services
 * that have the address.
 */
export function linkStep(heard: LinkAnswers, users: readonly Pick<ServiceRow, 'announcers'>[]): ExplainStep {
  const { node, link, isOwner, nodes, strangers } = heard
  const title = 'On the network, just now'
  if (link === '')
    return { title, facts: [fact(null, '', 'no speaker is in the network of the address, so nobody was asked')] }
  if (heard.isSkipped) {
    const text = `not checked: probes are turned off, or interface ${link} has no permanent address other than this one`
    return { title, facts: [fact(null, node, text)] }
  }
  const announcers = users.flatMap((row) => row.announcers ?? [])
  const owners = new Set(announcers.flatMap((one) => (one.protocol === 'layer2' ? one.node : [])))
  const answers = [
    ...nodes.map((name) => {
      if (owners.size === 0) return fact(null, name, 'answers')
      return owners.has(name) ? fact(true, name, 'answers') : fact(false, name, 'answers, and is not the owner')
    }),
    ...strangers.map((mac) => fact(users.length === 0 ? null : false, mac, 'answers, and is no Node')),
  ]
  const none = isOwner ? 'nobody else answers' : 'nobody answers'
  const how = `has asked on interface ${link}${isOwner ? ', and does not hear its own answer' : ''}`
  return { title, facts: [fact(null, node, how), ...(answers.length > 0 ? answers : [fact(null, '', none)])] }
}

function fact(holds: boolean | null, about: string, text: string): Fact {
  return { holds, about, text }
}
