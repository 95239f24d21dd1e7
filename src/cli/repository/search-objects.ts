// SPDX-License-Identifier: Apache-2.0
import { runToCompletion } from '../../lib/steps.ts'
import { isRecord, type UnstructuredObject } from '../../lib/unstructured.ts'
import { decodeManifestText } from '../../manifests/decode-text.ts'
import { isList, parseDocument, splitDocuments } from '../../manifests/parse-documents.ts'
import type { NamedFileContent } from '../../manifests/parse-manifest.ts'

/** An unvalidated object, and the file that defines it. */
export type FoundObject = Readonly<{ file: string; object: UnstructuredObject }>

/** Returns the objects of the documents whose text matches all patterns. Other documents are not parsed. */
export function searchObjects(contents: readonly NamedFileContent[], patterns: readonly RegExp[]): FoundObject[] {
  const isMatch = (text: string) => patterns.every((pattern) => pattern.test(text))

  return contents.flatMap(({ file, bytes }) => {
    const { text } = decodeManifestText(bytes)
    if (!isMatch(text)) return []

    const documents = Array.from(splitDocuments(text), ({ start, end }) => text.slice(start, end)).filter(isMatch)
    const values = documents.map((document) => runToCompletion(parseDocument(document, MAX_LIST_ITEMS)).value)
    const objects = values.flatMap((value) => (isList(value) ? value.items : [value])).filter(isRecord)
    return objects.map((object) => ({ file, object }))
  })
}

/** A longer YAML List is the export of a cluster, which is not worth parsing twice. */
const MAX_LIST_ITEMS = 1000
