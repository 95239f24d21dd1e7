// SPDX-License-Identifier: Apache-2.0
/** Finds the objects with which Flux, Argo CD or the Helm controller of k3s installs the load balancer. */

import { DNS_LABEL } from '../../lib/object-names.ts'
import {
  asRecord,
  getNestedField,
  getNestedList,
  getNestedString,
  type UnstructuredObject,
} from '../../lib/unstructured.ts'
import { getApiGroup } from '../../manifests/kinds.ts'
import type { NamedFileContent } from '../../manifests/parse-manifest.ts'
import { descend } from '../../manifests/source-position.ts'
import { Kustomizations } from './kustomizations.ts'
import { type FoundObject, searchObjects } from './search-objects.ts'

const KIND_PATTERN = /\bkind\W+(?:HelmRelease|HelmChart|OCIRepository|Application)\b/

/** Matches the name, path, URL or archive of our chart and MetalLB's, which have the same name. */
const CHART_PATTERN = /(?:^|\/)metallb(?:-v?\d[\w.+-]*\.tgz|[:@][\w.:+-]+|\/)?$/

/** Matches the chart's directory in a Git repository. Other directories named metallb usually hold configuration. */
const CHART_DIRECTORY_PATTERN = /(?:^|\/)(?:helm|charts)\/metallb\/?$/

/**
 * One installation of the chart. `settings` is the part of its object that has the Helm values, and `location` is that
 * of this part. `namespace` is '' if the object names none.
 */
export type ChartRelease = FoundObject & Readonly<{ settings: UnstructuredObject; namespace: string }>

/** Returns each HelmRelease, HelmChart and source of an Application in these files that installs the chart. */
export function findChartReleases(contents: readonly NamedFileContent[]): readonly ChartRelease[] {
  const found = searchObjects(contents, [KIND_PATTERN, /metallb|chartRef/])
  if (found.length === 0) return []

  const kustomizations = new Kustomizations(contents)
  const objects = found.filter(({ file }) => !kustomizations.isPatch(file))
  return objects.flatMap(({ file, object, location }) => {
    const ownNamespace = kustomizations.findNamespace(file) || getNestedString(object, 'metadata', 'namespace')
    const namespace = getNestedString(object, 'spec', 'targetNamespace') || ownNamespace
    const release = { file, object, namespace, settings: asRecord(object['spec']), location: descend(location, 'spec') }

    switch (getGroupKind(object)) {
      case 'helm.toolkit.fluxcd.io/HelmRelease':
        return CHART_PATTERN.test(findFluxChart(object, objects)) ? release : []
      case 'helm.cattle.io/HelmChart':
        return CHART_PATTERN.test(findK3sChart(object)) ? release : []
      case 'argoproj.io/Application':
        return listArgoReleases(release)
      default:
        return []
    }
  })
}

/** Returns the namespace of the releases, or undefined if there is none, if they disagree, or if it is a placeholder. */
export function findInstallNamespace(releases: readonly ChartRelease[]): string | undefined {
  const [namespace = '', ...others] = new Set(releases.map((release) => release.namespace))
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

/** Returns the chart of a HelmChart. If the archive is embedded as `chartContent`, the object's name counts. */
function findK3sChart(object: UnstructuredObject): string {
  return getNestedString(object, 'spec', 'chart') || getNestedString(object, 'metadata', 'name')
}

/** Returns a release for each source of an Application that is the chart. The given `settings` are its spec. */
function listArgoReleases({ settings: spec, ...application }: ChartRelease): readonly ChartRelease[] {
  // Argo CD ignores `source` if there are `sources`.
  const listed = getNestedList(spec, 'sources').map((source, index) => ({ source, path: ['sources', index] }))
  const sources = listed.length > 0 ? listed : [{ source: spec['source'], path: ['source'] }]

  return sources
    .filter(({ source }) => isChartSource(source))
    .map(({ source, path }) => ({
      ...application,
      settings: asRecord(getNestedField(source, 'helm')),
      location: descend(application.location, ...path, 'helm'),
      namespace: getNestedString(source, 'helm', 'namespace') || getNestedString(spec, 'destination', 'namespace'),
    }))
}

function isChartSource(source: unknown): boolean {
  const url = getNestedString(source, 'repoURL')
  const chart = getNestedString(source, 'chart') || (url.startsWith('oci://') ? url : '')
  return CHART_PATTERN.test(chart) || CHART_DIRECTORY_PATTERN.test(getNestedString(source, 'path'))
}
