// How the site's search ranks its results, and a check of that ranking on the built index.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import MiniSearch from 'minisearch'
import { filesIn } from './files.mjs'

/** These functions reach the browser as text. So they must be arrow functions, and can use nothing outside themselves. */
export const miniSearch = {
  options: {
    fields: ['title', 'titles', 'text', 'member'],
    // A member of the API is also indexed as one term, such as `.topic.append`. The first dot keeps plain words from matching it.
    extractField: (section, field) => {
      if (field !== 'member') return section[field]
      return section.id.startsWith('/api/') && section.titles.length > 0 ? `${section.titles[0]}.${section.title}` : ''
    },
    // An error code is one word. A query has no `field`.
    tokenize: (text, field) => {
      const words = field === 'member' ? [] : text.split(/[^\p{L}\p{N}_]+/u)
      const member = field === 'member' || field === undefined ? /^\w+\.\w+/.exec(text) : null
      return member ? [...words, `.${member[0]}`] : words
    },
    processTerm: (term) => {
      if (/^(an?|be|can|do|does|how|i|is|may|my|of|the|to|what)$/i.test(term)) return null
      // A plural counts as its singular.
      return term
        .toLowerCase()
        .replace(/(?<=...)ies$/, 'y')
        .replace(/(?<=..[^s])s$/, '')
    },
  },
  searchOptions: {
    fuzzy: 0.2,
    prefix: true,
    boost: { title: 4, titles: 3, text: 2, member: 30 },
    boostDocument: (id, term, { title, titles }) => {
      if (/^\/(docs\/(internals\/|#)|[A-Z]+\.html)/.test(id)) return 0.3
      // A plain word, such as "retry", asks for a guide. A name such as `retryNow` asks for the API.
      if (id.startsWith('/api/')) return /[a-z][A-Z]/.test(title) && title.toLowerCase().startsWith(term) ? 0.8 : 0.35
      const kind = id.startsWith('/docs/guide/') ? 1.2 : /^\/(docs\/reference|examples)\//.test(id) ? 0.8 : 1
      // Most readers have one host, and the others name what they use.
      const SPECIAL = /\b(cluster|node|replica|balancing|token|kafka)s?\b/i
      const isForOthers = SPECIAL.test([...titles, title].join()) && !SPECIAL.test(term)
      const isPageTop = titles.length === 0
      return kind * (isPageTop ? 1.5 : 1) * (isForOthers ? 0.6 : 1)
    },
  },
}

/** What readers type, and how the address of the first result must begin. */
const FIRST_RESULTS = {
  job: '/docs/guide/jobs.html',
  queue: '/docs/guide/jobs.html',
  priority: '/docs/guide/jobs.html',
  retry: '/docs/guide/each.html',
  'handler fails': '/docs/reference/handler-failures.html',
  scan: '/docs/guide/scan.html',
  pipeline: '/docs/guide/pipeline.html',
  cron: '/docs/guide/scheduling.html',
  transaction: '/docs/guide/transactions.html',
  'dead letters': '/docs/guide/dead-letters.html',
  metrics: '/docs/guide/prometheus.html',
  monitoring: '/docs/guide/prometheus.html',
  validate: '/docs/guide/validation.html',
  docker: '/docs/operating/docker.html',
  backup: '/docs/operating/backup.html',
  restore: '/docs/operating/backup.html#restore-a-log-on-one-host',
  'disk full': '/docs/operating/full-disk.html',
  'next.js': '/docs/operating/frameworks.html#nextjs',
  'monitor a cluster': '/docs/operating/monitoring.html',
  'add a node': '/docs/operating/nodes.html#add-a-node',
  'kafka transactions': '/docs/guide/kafka.html',
  LOCKED: '/docs/reference/errors.html#locked',
  defineActor: '/api/functions/defineActor.html',
  QueueOptions: '/api/interfaces/QueueOptions.html',
  'topic.stats': '/api/interfaces/Topic.html#stats',
}

/** Makes each function again from its text, as VitePress does. @param {object} options */
function asInBrowser(options) {
  const revived = (value) => (typeof value === 'function' ? new Function(`return ${value}`)() : value)
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [name, revived(value)]))
}

/** The queries whose first result is wrong in the site that was built in `folder`. @param {string} folder */
export async function searchProblems(folder) {
  const chunk = filesIn(folder, '.js').find((name) => name.includes('@localSearchIndex'))
  const { default: json } = await import(`data:text/javascript;base64,${readFileSync(join(folder, chunk), 'base64')}`)
  const [options, searchOptions] = [miniSearch.options, miniSearch.searchOptions].map(asInBrowser)
  const index = MiniSearch.loadJSON(json, { ...options, searchOptions })
  return Object.entries(FIRST_RESULTS).flatMap(([query, wanted]) => {
    const first = index.search(query)[0]?.id
    return first?.startsWith(wanted) ? [] : [`The search for "${query}" finds ${first} first, and not ${wanted}`]
  })
}
