// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the steps that a documentation page tells its reader to take, and compares the output that it shows with the
 * output of a run. test/framework/tutorials/doc-page-runner.ts runs the steps.
 *
 * - A `console` block has commands after a prompt, each followed by its output. The prompt `$ ` stands for the reader's
 *   workstation, and `NAME$ ` for another host. In the output, a line `...` stands for any number of lines.
 * - An `sh` block has commands for the workstation whose output is not shown.
 * - Any other block whose first line is a comment with a file name, such as `# web.yaml`, is that file.
 */
import { type CodeBlock, parseCodeBlocks } from '../markdown-blocks.ts'

type FileStep = Readonly<{ type: 'file'; heading: string; name: string; text: string }>
export type CommandStep = Readonly<{
  type: 'command'
  heading: string
  /** Name in the prompt, or '' for the workstation. */
  host: string
  command: string
  /** Lines of output that the page shows, or null in an `sh` block. */
  output: readonly string[] | null
  /** Number of the command's last line in the page, starting at 1. */
  line: number
}>
export type Step = FileStep | CommandStep

/** Returns the steps of a page in order, each with the text of the nearest heading above it. */
export function parseSteps(markdown: string): Step[] {
  const lines = markdown.split('\n')
  return parseCodeBlocks(markdown).flatMap((block): Step[] => {
    const headingLine = lines.slice(0, block.line).findLast((line) => /^#{2,} /.test(line))
    const heading = headingLine?.replace(/^#+ /, '') ?? ''
    if (block.language === 'console' || block.language === 'sh') return parseCommands(block, heading)

    const name = /^# (\S+\.\w+)\n/.exec(block.text)?.[1]
    return name === undefined ? [] : [{ type: 'file', heading, name, text: block.text }]
  })
}

/** Captures the host in the prompt, the command with its continuation lines, and the output up to the next prompt. */
const CONSOLE_COMMAND = /^([\w-]*)\$ ((?:.*\\\n)*.+)\n((?:(?![\w-]*\$ ).*\n)*)/gm
/** Captures an empty host, and the command with its continuation lines. */
const SH_COMMAND = /^()((?:.*\\\n)*.+)\n/gm

function parseCommands({ language, line, text }: CodeBlock, heading: string): CommandStep[] {
  const pattern = language === 'sh' ? SH_COMMAND : CONSOLE_COMMAND

  return [...text.matchAll(pattern)].map((match) => {
    const [, host = '', command = '', shown] = match
    const output = shown?.split('\n').slice(0, -1) ?? null
    const linesBefore = text.slice(0, match.index).split('\n').length - 1
    return { type: 'command', heading, host, command, output, line: line + linesBefore + command.split('\n').length }
  })
}

/** Values that differ between two runs of the same command. Load balancer IPs, node names and MACs are stable. */
const VOLATILE: readonly RegExp[] = [
  /\b\d{4}-\d\d-\d\d(?:T[\d:.]+Z)?|(?<![:\w])\d\d:\d\d:\d\d(?![:\w])(?:\.\d+)?/g, // Dates and times.
  /(?<=^rtt \S+ = ).*/g, // Round-trip times of arping.
  /\b(?:\d+m)?\d+(?:\.\d+)? ?(?:[mu]sec|milliseconds|ms|min|s|m)\b/g, // Durations and ages.
  /\b10\.(?:9[6-9]|1[01]\d|244)\.\d+\.\d+|\bfd00:(?:96|244):[\da-f:]+/g, // Cluster IPs and Pod IPs.
  /(?<=:)3\d{4}(?=\/)/g, // Node ports.
  /(?<=-)(?:[\da-z]{8,10}-)?[b-df-hj-np-tv-z2-9]{5}\b/g, // Suffixes of generated names.
  /(?<=\.)\d{4,5}(?= >|: Flags)/g, // Source ports in the output of tcpdump.
  /\b(?:seq|ack|win|val|ecr|cksum|id|wscale|nhid) [\da-fx:]+(?: \((?:in)?correct.*?\))?/g, // Counters and checksums of tcpdump and ip.
  /(?<=@if)\d+/g, // Interface indexes.
  /\b(?:REACHABLE|STALE|DELAY|PROBE)$/g, // States of a usable neighbor cache entry.
]

const NEXT_HOP = /^\s*nexthop via /
/** Which progress lines the CLI prints depends on timing, and a terminal erases them. */
const PROGRESS = /^waiting for /i

/** Masks the volatile values, collapses white space, and drops empty lines and progress lines. */
function normalizeLines(lines: readonly string[]): string[] {
  // `ip route` lists the next hops of a route in the order in which the router first learned them.
  const nextHops = lines.filter((line) => NEXT_HOP.test(line)).toSorted()

  return lines
    .map((line) => (NEXT_HOP.test(line) ? (nextHops.shift() ?? line) : line))
    .map((line) => VOLATILE.reduce((text, pattern) => text.replaceAll(pattern, '*'), line))
    .map((line) => line.replaceAll(/\s+/g, ' ').trim())
    .filter((line) => line !== '' && !PROGRESS.test(line))
}

/** Reports whether the output of a run is what the page shows, apart from white space and volatile values. */
export function matchesShownOutput(shown: readonly string[], actual: readonly string[]): boolean {
  const pattern = normalizeLines(shown).map((line) => (line === '...' ? '(?:.*\\n)*' : `${RegExp.escape(line)}\\n`))
  const actualText = [...normalizeLines(actual), ''].join('\n')
  return new RegExp(`^${pattern.join('')}$`).test(actualText)
}
