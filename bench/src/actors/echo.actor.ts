import { defineActor } from 'walrus-log'

interface Echo {
  echo(value: number): number
}

export default defineActor<Echo>(() => ({ echo: (value) => value }))
