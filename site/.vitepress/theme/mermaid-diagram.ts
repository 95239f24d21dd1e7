// SPDX-License-Identifier: Apache-2.0
/// <reference types="vite/client" />
/** Renders a mermaid code block in the browser, and again whenever the colour scheme changes. */
import type { Mermaid } from 'mermaid'
// This is mermaid's own bundle as a static file, which spares the build from bundling its packages.
import mermaidUrl from 'mermaid/dist/mermaid.min.js?url'
import { useData } from 'vitepress'
import { defineComponent, h, onMounted, ref, watch } from 'vue'

declare const mermaid: Mermaid

/** A diagram scrolls sideways instead of shrinking below this scale, at which its labels are still legible. */
const MIN_SCALE = 0.65
const LIGHT_COLORS = { primaryColor: '#ddf4ff', primaryBorderColor: '#0969da', text: '#1f2328', soft: '#f6f6f7' }
const DARK_COLORS = { primaryColor: '#16304f', primaryBorderColor: '#4493f8', text: '#f0f6fc', soft: '#2a2a30' }

let scriptLoaded: Promise<unknown> | undefined
let diagramCount = 0

async function renderDiagram(source: string, isDark: boolean): Promise<string> {
  scriptLoaded ??= new Promise((onload, reject) => {
    const onerror = () => reject(new Error(`cannot load ${mermaidUrl}`))
    document.head.append(Object.assign(document.createElement('script'), { src: mermaidUrl, onload, onerror }))
  })
  await scriptLoaded
  const { text, soft, ...colors } = isDark ? DARK_COLORS : LIGHT_COLORS
  mermaid.initialize({
    startOnLoad: false,
    suppressErrorRendering: true,
    theme: 'base',
    flowchart: { rankSpacing: 36, nodeSpacing: 30 },
    fontFamily: 'system-ui, sans-serif',
    themeVariables: {
      ...colors,
      darkMode: isDark,
      fontFamily: 'system-ui, sans-serif',
      primaryTextColor: text,
      textColor: text,
      noteTextColor: text,
      lineColor: isDark ? '#b7bdc8' : '#59636e',
      clusterBorder: '#818b98',
      noteBorderColor: '#818b98',
      secondaryColor: soft,
      tertiaryColor: soft,
      noteBkgColor: soft,
      edgeLabelBackground: soft,
    },
  })
  return (await mermaid.render(`diagram-${++diagramCount}`, source)).svg
}

/** `source` is URI-encoded. The component shows it as text until the diagram is rendered, or if that fails. */
export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData()
    const source = decodeURIComponent(props.source)
    const svg = ref('')
    const update = async () => {
      svg.value = await renderDiagram(source, isDark.value)
    }
    onMounted(() => watch(isDark, update, { immediate: true }))
    return () => {
      if (svg.value === '') return h('pre', { class: 'diagram-source' }, source)
      const widthPx = Number(/max-width: ([\d.]+)px/.exec(svg.value)?.[1] ?? 0)
      const style = { '--diagram-min-width': `${widthPx * MIN_SCALE}px` }
      return h('div', { class: 'diagram', tabindex: 0, style, innerHTML: svg.value })
    }
  },
})
