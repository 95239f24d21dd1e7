// SPDX-License-Identifier: Apache-2.0
/** Configures VitePress. site/README.md explains how the parts fit together. */
import { cpSync, globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type DefaultTheme, defineConfig } from 'vitepress'
import { checkSiteLinks } from '../check-links.ts'
import { buildNavigation, listNavigationPaths, type NavigationItem } from '../navigation.ts'
import { getPageUrl, getSitePath, isDeveloperPage, isPage, slugifyHeading } from '../pages.ts'
import { REDIRECTS, renderRedirect } from '../redirects.ts'
import { parseSiteSettings } from '../settings.ts'
import { configureMarkdown, getCopyPath, linkedFiles } from './markdown.ts'

const ROOT = resolve(fileURLToPath(import.meta.url), '../../..')
/** The header has room only for these entries of the sidebar. */
const HEADER_SECTIONS = new Set(['Tutorials', 'Guides', 'Concepts', 'Reference', 'Troubleshooting'])
const settings = parseSiteSettings(process.env)
const { base, repositoryUrl } = settings
const candidates = globSync(['*.md', 'docs/**/*.md'], { cwd: ROOT })
const pages = candidates.filter(isPage)
const readRepoFile = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const navigation = buildNavigation(readRepoFile)
const logo = `data:image/svg+xml,${encodeURIComponent(readRepoFile('site/logo.svg'))}`

/** Converts a section. VitePress expands the collapsed section that contains the current page. */
function toSidebarItem({ text, path, items }: NavigationItem): DefaultTheme.SidebarItem {
  if (path !== undefined) return { text, link: getPageUrl(path) }
  return { text, collapsed: true, items: items.map(toSidebarItem) }
}

/** Links to the first page of a section, and stays highlighted on all its pages. */
function toNavItem(section: NavigationItem): DefaultTheme.NavItem {
  const paths = listNavigationPaths([section])
  const routes = paths.map((path) => getPageUrl(path).replace(/\.html$/, ''))
  return { text: section.text, link: getPageUrl(paths[0] ?? ''), activeMatch: `^(?:${routes.join('|')})$` }
}

/** The table of contents names every topic, so it would outrank the pages themselves. */
const isSearched = (path: string) => !isDeveloperPage(path) && getSitePath(path) !== 'contents.md'

function writeRedirects(outDir: string): void {
  for (const [removedPage, target] of Object.entries(REDIRECTS)) {
    const file = join(outDir, getPageUrl(removedPage))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, renderRedirect(target, base))
  }
}

/** Adds the redirects and the copies of linked files to the built site, and fails the build if a link is broken. */
function finishSite(outDir: string): void {
  writeRedirects(outDir)
  for (const path of linkedFiles) cpSync(join(ROOT, path), join(outDir, getCopyPath(path)))

  const files = readdirSync(outDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .map((file) => [relative(outDir, file), file.endsWith('.html') ? readFileSync(file, 'utf8') : ''] as const)
  const problems = checkSiteLinks(new Map(files), base)
  if (problems.length === 0) return
  console.error(`docs: ${problems.length} broken links in ${outDir}:\n${problems.join('\n')}`)
  process.exit(1)
}

export default defineConfig({
  title: 'metallb-ts',
  description: 'A load balancer for bare-metal Kubernetes, and a drop-in replacement for MetalLB',
  lang: 'en',
  base,
  head: [['link', { rel: 'icon', href: logo }]],
  // The source directory is the repository, because SECURITY.md and three other files next to docs/ are pages too.
  srcDir: ROOT,
  srcExclude: [
    ...readdirSync(ROOT).flatMap((name) => (name === 'docs' || name.endsWith('.md') ? [] : `${name}/**`)),
    ...candidates.filter((path) => !isPage(path)),
  ],
  rewrites: Object.fromEntries(pages.map((path) => [path, getSitePath(path)])),
  outDir: join(ROOT, 'build/site'),
  cacheDir: join(ROOT, 'build/site-cache'),
  metaChunk: true,
  // finishSite checks the links instead, because VitePress does not check anchors.
  ignoreDeadLinks: true,
  buildEnd: ({ outDir }) => finishSite(outDir),
  transformPageData(page) {
    if (page.filePath !== 'docs/index.md') return
    // The style sheet hides the outline. With `aside: false`, its pending scroll handler throws after a navigation here.
    const layout = { sidebar: false, editLink: false, prev: false, next: false, pageClass: 'landing' }
    Object.assign(page.frontmatter, layout)
    page.titleTemplate = 'A load balancer for bare-metal Kubernetes'
  },
  markdown: {
    anchor: { slugify: slugifyHeading },
    attrs: { disable: true },
    config: (md) => configureMarkdown(md, ROOT, settings),
  },
  vite: {
    // The pages are outside this package, so they would not find its copy of Vue.
    resolve: {
      alias: [
        { find: /^vue$/, replacement: join(ROOT, 'site/node_modules/vue/dist/vue.runtime.esm-bundler.js') },
        { find: /^vue\/server-renderer$/, replacement: join(ROOT, 'site/node_modules/vue/server-renderer/index.mjs') },
      ],
    },
    // The search index is one large chunk, which is loaded only when somebody searches.
    build: { chunkSizeWarningLimit: 2000, reportCompressedSize: false },
  },
  themeConfig: {
    logo: { src: logo, alt: '' },
    nav: [
      ...navigation.user.filter(({ text }) => HEADER_SECTIONS.has(text)).map(toNavItem),
      { text: 'Development', link: '/dev/', activeMatch: '^/dev/' },
    ],
    sidebar: {
      '/': [...navigation.user.map(toSidebarItem), { text: 'All pages', link: '/contents.html' }],
      '/dev/': [{ text: 'Overview', link: '/dev/' }, ...navigation.developer.map(toSidebarItem)],
    },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        _render: (source, env, md) => (isSearched(env.relativePath) ? md.render(source, env) : ''),
      },
    },
    footer: { message: 'Apache License 2.0. This project is independent of the MetalLB project.' },
    ...(repositoryUrl !== null && {
      editLink: { pattern: `${repositoryUrl}/blob/HEAD/:path`, text: 'View the source of this page' },
      // An icon given by name would be fetched from a CDN if VitePress did not find it.
      socialLinks: [
        { icon: { svg: readRepoFile('site/repository.svg') }, link: repositoryUrl, ariaLabel: 'Repository' },
      ],
    }),
  },
})
