import { prepare } from './prepare.mjs'

await prepare({ withTypes: true })
