// Builds and serves the manual's site.

import { readOptions, refuse } from './options.mjs'
import { runSiteScript } from './site-tools.mjs'

const { values } = readOptions('Builds the manual and the API reference as a site, and serves it on 127.0.0.1.', {
  check: { type: 'boolean', help: 'only build; fail on a broken link, a stale API page or a wrong search result' },
  port: { type: 'number', default: '4173', help: 'the port to serve on; 0 selects a free one' },
})
if (Number(values.port) > 65535) refuse(`--port must be at most 65535; got ${values.port}`)

process.exit(await runSiteScript('main.mjs', values.check ? [] : [values.port]))
