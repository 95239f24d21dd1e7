// SPDX-License-Identifier: Apache-2.0
import type { ClusterFacts } from './cluster-facts.ts'
import type { StatusResponse } from './status-response.ts'

/** The Markdown paragraphs of docs/reference/errors.md, by code. */
export type CodeDocs = Readonly<Record<string, readonly string[]>>

/** The status for the web UI, with the kubeconfig's context, the incidents, and the documentation of its codes. */
export type UiStatusResponse = StatusResponse &
  Readonly<{ context: string; history: ClusterFacts['history']; codeDocs: CodeDocs }>
