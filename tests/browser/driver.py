"""A headless Chromium, spoken to over a pipe with Python's standard library alone, and what every page of ours keeps to."""

import base64
import contextlib
import json
import os
import shutil
import subprocess
import tempfile

WIDTHS = (360, 1200)
SCHEMES = ("light", "dark")
# The code of a key, and what it types.
KEYS = {"Tab": (9, ""), "Enter": (13, "\r"), "Escape": (27, "")}
# A page that has not answered by then will not.
ANSWER_SECONDS_MAX = 60


class Browser:
    """A browser process, spoken to in JSON messages that end with a zero byte."""

    def __init__(self, program, home):
        to_browser, self.write_end = os.pipe()
        self.read_end, from_browser = os.pipe()
        wiring = f'exec "$@" 3<&{to_browser} 4>&{from_browser}'
        arguments = [program, "--headless=new", "--disable-gpu", "--no-sandbox", "--no-first-run", "--disable-background-networking",
                     f"--user-data-dir={home}", "--remote-debugging-pipe", "about:blank"]
        self.process = subprocess.Popen(
            ["bash", "-c", wiring, "bash", *arguments], pass_fds=(to_browser, from_browser),
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(to_browser)
        os.close(from_browser)
        os.set_blocking(self.read_end, True)
        self.unread = b""
        self.last = 0
        self.events = []
        self.session = None

    def message(self):
        while b"\0" not in self.unread:
            piece = os.read(self.read_end, 1 << 16)
            if not piece:
                raise SystemExit("error: the browser ended")
            self.unread += piece
        text, self.unread = self.unread.split(b"\0", 1)
        return json.loads(text)

    def call(self, method, **parameters):
        self.last += 1
        request = {"id": self.last, "method": method, "params": parameters}
        if self.session:
            request["sessionId"] = self.session
        text = json.dumps(request).encode() + b"\0"
        while text:
            text = text[os.write(self.write_end, text):]
        while True:
            message = self.message()
            if message.get("id") == self.last:
                if "error" in message:
                    raise SystemExit(f"error: {method}: {message['error']}")
                return message["result"]
            self.events.append(message)

    def wait_for(self, method):
        while not any(event.get("method") == method for event in self.events):
            self.events.append(self.message())

    def add_tab(self) -> str:
        """Opens a tab in front of the others, directs later calls to it, and returns its id."""
        self.session = None
        target: str = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")
        return target

    def close(self):
        self.session = None
        self.call("Browser.close")
        self.process.wait(ANSWER_SECONDS_MAX)

    def evaluate(self, expression):
        """The value of an expression in the page; of a promise, once it is kept."""
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        if "exceptionDetails" in result:
            raise SystemExit(f"error: {expression}: {result['exceptionDetails']}")
        return result["result"].get("value")

    def resize(self, width, scheme):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=width < 600)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, url):
        self.events = []
        self.call("Page.navigate", url=url)
        self.wait_for("Page.loadEventFired")

    def press(self, key):
        code, text = KEYS[key]
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, code=key, windowsVirtualKeyCode=code, text=text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, code=key, windowsVirtualKeyCode=code)

    def enter(self, text):
        """Types a text where the focus is, and ends it with Enter."""
        self.call("Input.insertText", text=text)
        self.press("Enter")

    def shoot(self, file):
        picture = self.call("Page.captureScreenshot", format="png", captureBeyondViewport=True)
        file.write_bytes(base64.b64decode(picture["data"]))

    def complaints(self, origin):
        """What is wrong with the page at this width, and its forbidden messages and requests."""
        wide = self.evaluate("({ page: document.documentElement.scrollWidth, screen: document.documentElement.clientWidth })")
        wrong = [f"it is {wide['page']} wide"] if wide["page"] > wide["screen"] else []
        for event in self.events:
            method, parameters = event.get("method"), event.get("params", {})
            if method in ("Runtime.consoleAPICalled", "Runtime.exceptionThrown", "Log.entryAdded"):
                wrong.append(f"the console says {json.dumps(parameters)}")
            if method == "Network.requestWillBeSent" and not parameters["request"]["url"].startswith((origin, "data:")):
                wrong.append(f"it asks for {parameters['request']['url']}")
        self.events = []
        return wrong


@contextlib.contextmanager
def browser():
    """A browser with one page, closed at the end."""
    program = shutil.which("chromium") or shutil.which("google-chrome")
    if not program:
        raise SystemExit("error: no chromium; on Debian: apt-get install chromium")
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        opened = Browser(program, home)
        opened.add_tab()
        yield opened
        opened.close()
