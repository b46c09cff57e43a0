// msgpackr has one list of extensions for each copy of its code. Bytes from a socket must not reach those that the actors register, so the
// cluster uses another of msgpackr's builds. That build also never compiles code from what it decodes.
export { Packr, RESET_BUFFER_MODE } from 'msgpackr/index-no-eval'
