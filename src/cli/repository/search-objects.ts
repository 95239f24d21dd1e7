// SPDX-License-Identifier: Apache-2.0
import { runToCompletion } from '../../lib/steps.ts'
import { isRecord, type UnstructuredObject } from '../../lib/unstructured.ts'
import { decodeManifestText } from '../../manifests/decode-text.ts'
import { flattenList } from '../../manifests/extract-objects.ts'
import { parseDocument, splitDocuments } from '../../manifests/parse-documents.ts'
import type { NamedFileContent } from '../../manifests/parse-manifest.ts'
import type { ManifestLocation } from '../../manifests/source-position.ts'

/** An unvalidated object, and where it is defined. */
export type FoundObject = Readonly<{ file: string; object: UnstructuredObject; location: ManifestLocation }>

/** Returns the objects of the documents whose text matches all patterns. Other documents are not parsed. */
export function searchObjects(contents: readonly NamedFileContent[], patterns: readonly RegExp[]): FoundObject[] {
  const isMatch = (text: string) => patterns.every((pattern) => pattern.test(text))

  return contents.flatMap(({ file, bytes }) => {
    const { text } = decodeManifestText(bytes)
    if (!isMatch(text)) return []

    return [...splitDocuments(text)].flatMap((range) => {
      const document = text.slice(range.start, range.end)
      if (!isMatch(document)) return []

      const { value } = runToCompletion(parseDocument(document, MAX_LIST_ITEMS))
      return [...flattenList(value)].flatMap(({ item, path }) =>
        isRecord(item) ? { file, object: item, location: { ...range, path } } : [],
      )
    })
  })
}

/** A longer YAML List is the export of a cluster, which is not worth parsing twice. */
const MAX_LIST_ITEMS = 1000
