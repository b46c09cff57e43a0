// @ts-check
import { defineRouter } from '#actors/index.js'

export default defineRouter({ by: 'idle' })
