// SPDX-License-Identifier: Apache-2.0
/** Finds the namespace into which Flux, Argo CD or the Helm controller of k3s installs the load balancer. */

import { DNS_LABEL } from '../../lib/object-names.ts'
import { getNestedField, getNestedList, getNestedString, type UnstructuredObject } from '../../lib/unstructured.ts'
import { getApiGroup } from '../../manifests/kinds.ts'
import type { NamedFileContent } from '../../manifests/parse-manifest.ts'
import { Kustomizations } from './kustomizations.ts'
import { type FoundObject, searchObjects } from './search-objects.ts'

const KIND_PATTERN = /\bkind\W+(?:HelmRelease|HelmChart|OCIRepository|Application)\b/

/** Matches the name, path, URL or archive of our chart and MetalLB's, which have the same name. */
const CHART_PATTERN = /(?:^|\/)metallb(?:-v?\d[\w.+-]*\.tgz|[:@][\w.:+-]+|\/)?$/

/** Matches the chart's directory in a Git repository. Other directories named metallb usually hold configuration. */
const CHART_DIRECTORY_PATTERN = /(?:^|\/)(?:helm|charts)\/metallb\/?$/

/**
 * Returns the namespace into which a HelmRelease, an Application or a HelmChart in these files installs the chart.
 * Returns undefined if there is none, if several disagree, or if the namespace is a placeholder.
 */
export function findInstallNamespace(contents: readonly NamedFileContent[]): string | undefined {
  const found = searchObjects(contents, [KIND_PATTERN, /metallb|chartRef/])
  if (found.length === 0) return undefined

  const kustomizations = new Kustomizations(contents)
  const objects = found.filter(({ file }) => !kustomizations.isPatch(file))
  const namespaces = objects.flatMap(({ file, object }) => {
    const ownNamespace = kustomizations.findNamespace(file) || getNestedString(object, 'metadata', 'namespace')
    const targetNamespace = getNestedString(object, 'spec', 'targetNamespace') || ownNamespace

    switch (getGroupKind(object)) {
      case 'helm.toolkit.fluxcd.io/HelmRelease':
        return CHART_PATTERN.test(findFluxChart(object, objects)) ? [targetNamespace] : []
      case 'helm.cattle.io/HelmChart':
        return CHART_PATTERN.test(getNestedString(object, 'spec', 'chart')) ? [targetNamespace] : []
      case 'argoproj.io/Application':
        return listArgoNamespaces(object)
      default:
        return []
    }
  })

  const [namespace = '', ...others] = new Set(namespaces)
  return others.length === 0 && DNS_LABEL.test(namespace) ? namespace : undefined
}

function getGroupKind(object: UnstructuredObject): string {
  return `${getApiGroup(getNestedString(object, 'apiVersion'))}/${getNestedString(object, 'kind')}`
}

/** Returns the chart of a HelmRelease. If its `chartRef` names a source that is not in the files, that name counts. */
function findFluxChart(release: UnstructuredObject, objects: readonly FoundObject[]): string {
  const name = getNestedString(release, 'spec', 'chartRef', 'name')
  if (name === '') return getNestedString(release, 'spec', 'chart', 'spec', 'chart')

  const groupKind = `source.toolkit.fluxcd.io/${getNestedString(release, 'spec', 'chartRef', 'kind')}`
  const source = objects.find(
    ({ object }) => getGroupKind(object) === groupKind && getNestedString(object, 'metadata', 'name') === name,
  )
  return getNestedString(source?.object, 'spec', 'url') || getNestedString(source?.object, 'spec', 'chart') || name
}

/** Returns the namespace of each source of an Application that is the chart. */
function listArgoNamespaces({ spec }: UnstructuredObject): readonly string[] {
  // Argo CD ignores `source` if there are `sources`.
  const listed = getNestedList(spec, 'sources')
  const sources = listed.length > 0 ? listed : [getNestedField(spec, 'source')]

  const destination = getNestedString(spec, 'destination', 'namespace')
  return sources.filter(isChartSource).map((source) => getNestedString(source, 'helm', 'namespace') || destination)
}

function isChartSource(source: unknown): boolean {
  const url = getNestedString(source, 'repoURL')
  const chart = getNestedString(source, 'chart') || (url.startsWith('oci://') ? url : '')
  return CHART_PATTERN.test(chart) || CHART_DIRECTORY_PATTERN.test(getNestedString(source, 'path'))
}
