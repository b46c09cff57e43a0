// Copies the manual, and every file that it links to, to where VitePress reads it. Pages keep their paths, so most links need no change.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { assets, filesIn, root, sidebarFile, staged, write } from './files.mjs'

const CONTENTS = ['docs/README.md', 'docs/reference/README.md']
const ERRORS_PAGE = 'docs/reference/errors.md'
const MUST_BE_LISTED = /^docs\/(guide|operating|reference)\//
const IMAGE = /\.(png|svg|jpg|gif|webp)$/

/** Matches code first, so that what looks like a link inside it is left alone. */
const CODE_OR_LINK =
  /^ *(?<fence>`{3,})[^`\n]*\n[\s\S]*?^ *\k<fence>|(?<ticks>`+)[^\n]+?\k<ticks>|\[(?<text>(?:`[^`\n]*`|\\.|[^\][`\\])*)\]\((?<link>[^)\s]+)\)|\b(?:src|srcset|href)="(?<attribute>[^"]+)"/gm

/** @param {string} path */
const read = (path) => readFileSync(join(root, path), 'utf8')
/** The page's path on the site. @param {string} path */
const routeOf = (path) => path.replace(/(^|\/)README\.md$/, '$1index.md')

/** Turns the table of errors into a section for each code, because the search finds only sections. @param {string} page */
const withCodeHeadings = (page) =>
  page
    .replace(/^\| code \|.*\n.*\n/m, '')
    .replace(/^\| `([A-Z_]+)` \| (.+) \| (.+) \|$/gm, '## $1\n\n**Cause:** $2.\n\n**Remedy:** $3.\n')

/** The sections of an index, whose items have the form `- [Title](path.md): one line`. @param {string} index */
function readContents(index) {
  const [, ...sections] = read(index).split(/^## /m)
  return sections.map((section) => ({
    title: section.split('\n')[0],
    items: [...section.matchAll(/^- \[(.+?)\]\(([^)\s]+)\)(.*)/gm)].map(([, title, link, about]) => ({
      title,
      path: posix.join(posix.dirname(index), link),
      about,
    })),
  }))
}

/**
 * @param {Awaited<ReturnType<typeof import('./api.mjs').generateApi>>} api
 * @param {string[]} problems receives what is wrong
 */
export function stagePages(api, problems) {
  const manual = filesIn(join(root, 'docs'), '.md').map((name) => `docs/${name}`)
  const paths = new Set(['README.md', ...manual, 'ARCHITECTURE.md', 'CONTRIBUTING.md', 'CHANGELOG.md'])

  /** Adds a file or folder of the repository to the site, and returns its path there. @param {string} path */
  function include(path) {
    const file = join(root, path)
    const isFolder = statSync(file).isDirectory()
    if (isFolder && existsSync(join(file, 'README.md'))) return include(posix.join(path, 'README.md'))
    if (path.endsWith('.md')) {
      paths.add(path)
      return routeOf(path)
    }
    // The extension makes a browser show the file as text.
    const served = IMAGE.test(path) ? path : `${path.replace(/\/$/, '')}.txt`
    write(join(assets, served), isFolder ? readdirSync(file).join('\n') : readFileSync(file))
    return served
  }

  /** A link whose text is a name must lead to that name. @param {string} page @param {string} link @param {string} text */
  function checkApiLink(page, link, text) {
    const name = /^`([\w.]+)(\(\))?`$/.exec(text)?.[1]
    if (name === undefined) return
    const target = api.names.get(name)
    if (!target) problems.push(`${page}: ${name} is not in the API reference; use an exported name, or Type.member`)
    else if (posix.join(posix.dirname(page), link) !== target)
      problems.push(`${page}: the link to ${name} must be ${posix.relative(posix.dirname(page), target)}`)
  }

  /** The link's target on the site, or undefined if it has none. @param {string} page @param {string} link @param {string} text */
  function resolve(page, link, text) {
    if (/^([a-z]+:|#|\/\/)/.test(link)) return link
    const [relative, anchor] = link.split('#')
    const path = posix.join(posix.dirname(page), decodeURI(relative))
    let target
    if (path.startsWith('api/') && !api.pages.has(page)) checkApiLink(page, link, text)
    if (api.pages.has(path)) target = routeOf(path) + (anchor ? `#${anchor}` : '')
    else if (path.startsWith('../') || !existsSync(join(root, path))) problems.push(`${page}: ${link} does not exist`)
    else target = include(path) + (anchor ? `#${anchor}` : '')
    return target && `/${target}`
  }

  /** @type {Map<string, string>} */
  const pages = new Map()
  /** @param {string} path @param {string} markdown */
  function stage(path, markdown) {
    const page = markdown.replace(CODE_OR_LINK, (match, ...rest) => {
      const { text = '', link, attribute } = rest.at(-1)
      if (!link && !attribute) return match
      const target = resolve(path, link ?? attribute, text)
      if (!link) return match.replace(`"${attribute}"`, () => `"${target ?? ''}"`)
      return target ? `[${text}](${target})` : text
    })
    pages.set(routeOf(path), page)
    write(join(staged, routeOf(path)), page)
  }
  for (const [path, markdown] of api.pages) stage(path, markdown)
  // `include` adds to the set while this loop runs.
  for (const path of paths) stage(path, path === ERRORS_PAGE ? withCodeHeadings(read(path)) : read(path))

  const contents = CONTENTS.flatMap(readContents)
  const listed = contents.flatMap(({ items }) => items.map(({ path }) => path))
  for (const path of manual)
    if (MUST_BE_LISTED.test(path) && !listed.includes(path))
      problems.push(`Neither ${CONTENTS.join(' nor ')} lists ${path}`)

  // An item whose page is missing has been reported as a broken link.
  const sections = contents.map(({ title, items }) => ({
    title,
    items: items
      .map((item) => ({ ...item, path: routeOf(item.path) }))
      .filter(({ path }) => pages.has(path.split('#')[0])),
  }))
  const sidebar = sections.map(({ title, items }, index) => ({
    text: title,
    collapsed: index > 0,
    items: items.map((item) => ({ text: item.title.replaceAll('`', ''), link: `/${item.path}` })),
  }))
  write(sidebarFile, JSON.stringify({ '/api/': api.sidebar, '/': sidebar }))
  return { pages, sections }
}

/** Writes llms.txt, llms-full.txt and each page's Markdown. @param {string} folder @param {ReturnType<typeof stagePages>} site */
export function writeForModels(folder, { pages, sections }) {
  for (const [path, page] of pages) write(join(folder, path), page)
  const [title, summary] = pages.get('index.md').split('\n\n')
  const lists = sections.map(({ title, items }) =>
    [`## ${title}\n`, ...items.map((item) => `- [${item.title}](/${item.path})${item.about}`)].join('\n'),
  )
  const more = [
    '## Optional\n',
    '- [API reference](/api/index.md): every export, with a page for each',
    '- [Everything](/llms-full.txt): the manual and the API reference in one file',
  ]
  const head = `${title}\n\n> ${summary}`
  write(join(folder, 'llms.txt'), `${[head, ...lists, more.join('\n')].join('\n\n')}\n`)
  const listed = sections.flatMap(({ items }) => items.map(({ path }) => path.split('#')[0]))
  const full = new Set(['index.md', ...listed, ...[...pages.keys()].filter((path) => path.startsWith('api/'))])
  write(join(folder, 'llms-full.txt'), [...full].map((path) => `<!-- /${path} -->\n\n${pages.get(path)}`).join('\n\n'))
}
