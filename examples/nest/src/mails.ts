import { Queue } from './walrus.module.js'

export interface Mail {
  to: string
}

export class Mails extends Queue<Mail>('mails', { keepMax: 1000 }) {}
