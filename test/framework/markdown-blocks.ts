// SPDX-License-Identifier: Apache-2.0
/** Parses the fenced code blocks of a Markdown page, so that tests can run what the documentation shows. */

export type CodeBlock = Readonly<{
  /** First word of the info string, such as `yaml`, or '' if there is none. */
  language: string
  /** Line of the opening fence, starting at 1. */
  line: number
  /** Content without the indentation of the fence. It ends with a newline unless it is empty. */
  text: string
}>

/** Returns the code blocks of a page in order, including those in list items. */
export function parseCodeBlocks(markdown: string): CodeBlock[] {
  const fencedBlock = /^( *)```(\w*).*\n([\s\S]*?)^\1```$/gm

  return [...markdown.matchAll(fencedBlock)].map((match) => {
    const [, indentation = '', language = '', body = ''] = match
    const line = markdown.slice(0, match.index).split('\n').length
    const text = body.replaceAll(new RegExp(`^${indentation}`, 'gm'), '')
    return { language, line, text }
  })
}
