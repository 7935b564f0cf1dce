/** Hears what happens from `concord up`, for as long as the view is open, and goes on where it was when the line breaks. */
import { useEffect, useState } from "preact/hooks";
import { readEvents, type StreamEvent } from "../../client/sdk/watch.ts";
import type { Asker } from "../request.ts";
import { beginStory, told, type Happening, type SeenCluster, type Story } from "./story.ts";

const PAUSE_MS = 1_000;
const TOGETHER_MS = 60;

export function useStory(asker: Asker): { readonly story: Story | undefined; readonly isHeard: boolean } {
  const [story, setStory] = useState<Story>();
  const [isHeard, setHeard] = useState(true);
  useEffect(() => {
    const over = new AbortController();
    let [heard, timer]: [Story | undefined, ReturnType<typeof setTimeout> | undefined] = [undefined, undefined];
    const hear = ({ id, event, data }: StreamEvent): void => {
      if (data === "") return;
      const said = JSON.parse(data) as Happening["data"] & { readonly state: SeenCluster };
      if (event === "begin") heard = beginStory(said.state);
      else if (heard !== undefined) heard = told(heard, { id, event, data: said });
      // What comes together is drawn together: at first all that is remembered.
      timer ??= setTimeout(() => {
        timer = undefined;
        setStory(heard);
      }, TOGETHER_MS);
    };
    const listen = async (): Promise<void> => {
      let lastId = "";
      while (!over.signal.aborted) {
        const chunks = await asker.stream("up/events", over.signal, lastId);
        const isAnswered = !("ok" in chunks);
        setHeard(isAnswered);
        try {
          if (isAnswered) for await (const event of readEvents(chunks)) hear({ ...event, id: (lastId = event.id) });
        } catch {
          // The line has broken. It is opened again.
        }
        if (!over.signal.aborted) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      }
    };
    void listen();
    return () => {
      over.abort();
      clearTimeout(timer);
    };
  }, [asker]);
  return { story, isHeard };
}
