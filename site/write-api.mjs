// Updates the pages in api/. `npm run api` runs this once the tools are installed.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { generateApi } from './api.mjs'
import { staleApiPages } from './api-folder.mjs'
import { root, write } from './files.mjs'

/** @type {string[]} */
const problems = []
const { pages } = await generateApi(problems)
for (const path of staleApiPages(pages)) {
  const page = pages.get(path)
  if (page === undefined) rmSync(join(root, path))
  else write(join(root, path), page)
}
for (const problem of problems) console.error(problem)
process.exit(problems.length === 0 ? 0 : 1)
