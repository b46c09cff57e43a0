import { join } from 'node:path'
import { readOptions } from './options.mjs'
import { prepare, root } from './prepare.mjs'
import { runCommand } from './run-command.mjs'

const { values } = readOptions(
  'Writes flight records to three nodes while one node is killed and restarted, and another loses its disk and is replaced.',
  {
    records: { type: 'number', default: '60000', help: 'number of flight records to write' },
    json: { type: 'boolean', help: 'print only a JSON summary' },
  },
)
await prepare()
const options = ['--records', values.records, ...(values.json ? ['--json'] : [])]
await runCommand(join(root, 'examples/cluster/main.js'), options)
