import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

/** The page's link and image targets within the repository. */
export function linksOf(page: string): string[] {
  const text = textOf(page)
  const targets = [...text.matchAll(/\]\(([^)\s]+)\)|(?:src|srcset)="([^"]+)"/g)].map(
    ([, link, picture]) => link ?? picture,
  )
  return targets.filter((target) => !/^[a-z]+:/.test(target))
}

/** The links whose file or heading does not exist. */
export function deadLinksOf(page: string): string[] {
  const dead = linksOf(page).filter((link) => !leadsSomewhere(page, link))
  return dead.map((link) => `${page}: ${link}`)
}

/**
 * The paths in the page's code spans that do not resolve. A file path must be a suffix of exactly one path under `folders`, and a folder
 * path of at least one. `packages` and `src` may be omitted.
 */
export function strayPathsOf(page: string, root: string, folders: readonly string[]): string[] {
  const names = [...textOf(page).matchAll(/`([\w.-]+(?:\/[\w.-]+)*(?:\.(?:ts|mjs|wat)|\/))`/g)].map(([, name]) => name)
  const paths = folders.flatMap((folder) => pathsIn(root, folder)).map(shortened)
  return [...new Set(names)].filter((name) => {
    const found = paths.filter((path) => `/${path}`.endsWith(`/${shortened(name)}`))
    return name.endsWith('/') ? found.length === 0 : found.length !== 1
  })
}

/** The folder and everything in it, relative to `root`. Folder paths end in a slash. */
function pathsIn(root: string, folder: string): string[] {
  const entries = readdirSync(join(root, folder), { withFileTypes: true })
  const within = entries.flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    return entry.isDirectory() ? pathsIn(root, path) : [path]
  })
  return [`${folder}/`, ...within]
}

const shortened = (path: string): string => path.replace(/^packages\//, '').replace(/^(\w+)\/src\//, '$1/')

function leadsSomewhere(page: string, link: string): boolean {
  const [path, heading] = link.split('#')
  const target = path === '' ? page : resolve(dirname(page), path)
  return existsSync(target) && (heading === undefined || anchorsOf(target).includes(heading))
}

/** The anchors that GitHub generates for the page's headings. */
function anchorsOf(page: string): string[] {
  const headings = [...textOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) => heading.toLowerCase())
  return headings.map((heading) => heading.replace(/[^\p{L}\p{N}_\- ]/gu, '').replaceAll(' ', '-'))
}

/** The page without its code blocks, in which brackets and hashes are not Markdown. */
function textOf(page: string): string {
  return readFileSync(page, 'utf8').replace(/^ *```.*?^ *```/gms, '')
}
