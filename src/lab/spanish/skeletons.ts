/** The comments in the skeletons of exercises, which come from the textbook's machines. */
import { phraseBook } from './phrase-book.ts'

export const commentInSpanish = phraseBook(`
On the server: how many jobs it has executed, and its last reply to each client. => En el servidor: cuántos trabajos ejecutó, y su última respuesta a cada cliente.
The incoming channels whose marker is still to come, and the money that has arrived on them since the save. => Los canales de entrada cuyo marcador aún no llega, y el dinero que llegó por ellos desde que se guardó el estado.
Later messages and outcomes wait until this is on disk. => Los mensajes y resultados posteriores esperan a que esto esté en disco.
A member votes when it has been asked and its program has made up its mind. => Un miembro vota cuando ya se le preguntó y su programa ya decidió.
Unique to this member. => Exclusivo de este miembro.`)
