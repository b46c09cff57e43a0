// Builds and checks the site, and serves it if given a port. scripts/docs.mjs runs this once the tools are installed.

import { readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import sirv from 'sirv'
import { build } from 'vitepress'
import { generateApi } from './api.mjs'
import { staleApiPages } from './api-folder.mjs'
import { built, cache, site } from './files.mjs'
import { linkProblems } from './links.mjs'
import { stagePages, writeForModels } from './pages.mjs'
import { searchProblems } from './search.mjs'

/** @param {number} port */
function serve(port) {
  const files = sirv(built, {
    // Look each file up when it is requested, because another run may rebuild the folder.
    dev: true,
    dotfiles: true,
    setHeaders(response, path) {
      if (/\.(md|txt)$/.test(path)) response.setHeader('Content-Type', 'text/plain; charset=utf-8')
    },
  })
  const notFound = readFileSync(join(built, '404.html'))
  const server = createServer((request, response) =>
    files(request, response, () => response.writeHead(404, { 'Content-Type': 'text/html' }).end(notFound)),
  )
  server.on('error', (error) => {
    console.error(`Cannot serve the site: ${error.message}. Choose another port with --port`)
    process.exit(1)
  })
  server.listen(port, '127.0.0.1', () =>
    console.log(`The manual is at http://127.0.0.1:${server.address().port}/ (Ctrl-C stops the server)`),
  )
}

const [port] = process.argv.slice(2)
/** @type {string[]} */
const problems = []

rmSync(cache, { recursive: true, force: true })
const api = await generateApi(problems)
const stale = staleApiPages(api.pages)
if (stale.length > 0) problems.push(`The API reference is stale, as in ${stale[0]}. Run 'npm run api', and commit api/`)
const staged = stagePages(api, problems)
await build(site)
writeForModels(built, staged)

const all = new Set([...problems, ...linkProblems(built), ...(await searchProblems(built))])
for (const problem of all) console.error(problem)
console.log(`Built ${staged.pages.size} pages in site/.cache/dist. Problems: ${all.size}`)

// A site with a broken link is still served, so that the writer can look at it.
if (port === undefined) process.exit(all.size === 0 ? 0 : 1)
serve(Number(port))
