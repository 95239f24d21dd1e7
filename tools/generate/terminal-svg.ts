// SPDX-License-Identifier: Apache-2.0
/** Renders a terminal session as an SVG image that is animated by CSS alone, because GitHub runs no scripts in images. */

/** A command with its output, or a remark about something that happened outside the terminal. */
export type TerminalEntry = Readonly<{ command: string; output: string } | { remark: string }>

type Row = Readonly<{ text: string; kind: 'command' | 'output' | 'remark'; startMs: number; typingMs: number }>

const COLUMNS = 125
const VISIBLE_ROWS = 22
const CHAR_WIDTH_PX = 7.85
const ROW_HEIGHT_PX = 18
const PADDING_PX = 16
const TYPING_MS_PER_CHAR = 22
const OUTPUT_DELAY_MS = 600
const READING_MS = 2200
const FINAL_PAUSE_MS = 7000
const BACKGROUND = '#0d1117'

/**
 * Returns the image. The pace is fixed and unrelated to the duration of the commands. Viewers that animate nothing, and
 * users who prefer reduced motion, see the last screen.
 */
export function renderTerminalSvg(title: string, entries: readonly TerminalEntry[]): string {
  const rows = scheduleRows(entries)
  const totalMs = (rows.at(-1)?.startMs ?? 0) + FINAL_PAUSE_MS
  const toPercent = (ms: number) => `${((ms / totalMs) * 100).toFixed(2)}%`
  const scrollTo = (index: number) =>
    `transform: translateY(${-Math.max(0, index + 1 - VISIBLE_ROWS) * ROW_HEIGHT_PX}px)`

  const textWidth = Math.ceil(COLUMNS * CHAR_WIDTH_PX)
  const textHeight = VISIBLE_ROWS * ROW_HEIGHT_PX
  const width = textWidth + 2 * PADDING_PX
  const height = textHeight + 2 * PADDING_PX

  // The loop starts in its final pause, because some viewers show only the first frame.
  const timing = `${totalMs}ms ${FINAL_PAUSE_MS / 2 - totalMs}ms infinite`

  // Each row has a cover in the background colour, which moves off to the right: in steps for a command, otherwise at
  // once. The cover's untransformed position is to the right of the text, so that it hides nothing in a viewer without
  // CSS transforms.
  const uncover = (chars: number) => `transform: translateX(${Math.ceil(chars * CHAR_WIDTH_PX) - textWidth}px)`
  const keyframes = rows.map(({ text, startMs, typingMs }, index) => {
    const typing = `${toPercent(startMs)} { ${uncover(0)}; animation-timing-function: steps(${text.length || 1}) }`
    const typed = `${toPercent(startMs + typingMs + 10)} { ${uncover(text.length)} }`
    return `@keyframes r${index} { 0% { ${uncover(0)} } ${typing} ${typed} }`
  })

  const scrolling = rows.map(({ startMs }, index) => `${toPercent(startMs)} { ${scrollTo(index)} }`)

  const elements = rows.map(({ text, kind }, index) => {
    const y = index * ROW_HEIGHT_PX
    const content = escapeXml(text).replace(/^\$ /, kind === 'command' ? '<tspan>$$</tspan> ' : '$$ ')
    const cover = `<rect x="${textWidth}" y="${y}" width="${textWidth}" height="${ROW_HEIGHT_PX}" style="animation-name: r${index}"/>`
    return `<text class="${kind}" y="${y + 13}" xml:space="preserve">${content}</text>${cover}`
  })

  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img">
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Generated from a real run by make recording: do not edit. -->
<title>${escapeXml(title)}</title>
<style>
text { font: 13px Menlo, "DejaVu Sans Mono", "Liberation Mono", Consolas, monospace; fill: #b7bdc8; white-space: pre }
.command { fill: #ffffff }
.command tspan { fill: #3fb950 }
.remark { fill: #e3b341 }
g { ${scrollTo(rows.length - 1)}; animation: scroll ${timing} step-end }
g rect { fill: ${BACKGROUND}; animation: ${timing} step-start }
@media (prefers-reduced-motion: reduce) { g, g rect { animation: none !important } }
@keyframes scroll { ${scrolling.join(' ')} }
${keyframes.join('\n')}
</style>
<rect width="${width}" height="${height}" rx="8" fill="${BACKGROUND}"/>
<svg x="${PADDING_PX}" y="${PADDING_PX}" width="${textWidth}" height="${textHeight}"><g>
${elements.join('\n')}
</g></svg>
</svg>
`
}

/** Wraps the entries into rows as a terminal would, and decides when each row appears. */
function scheduleRows(entries: readonly TerminalEntry[]): Row[] {
  const rows: Row[] = []
  let nowMs = 0

  const addRows = (lines: string, kind: Row['kind']) => {
    const wrapped = lines.split('\n').flatMap((line) => line.match(new RegExp(`.{1,${COLUMNS}}`, 'gu')) ?? [''])
    for (const text of wrapped) {
      const typingMs = kind === 'command' ? text.length * TYPING_MS_PER_CHAR : 0
      rows.push({ text, kind, startMs: nowMs, typingMs })
      nowMs += typingMs
    }
  }

  for (const entry of entries) {
    if ('remark' in entry) {
      addRows(`# ${entry.remark}`, 'remark')
    } else {
      addRows(`$ ${entry.command}`, 'command')
      nowMs += OUTPUT_DELAY_MS
      if (entry.output.trim() !== '') addRows(entry.output.trimEnd(), 'output')
    }
    nowMs += READING_MS
  }

  return rows
}

function escapeXml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}
