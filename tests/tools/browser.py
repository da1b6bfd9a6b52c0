#!/usr/bin/python3
"""Use the page of `pagefs web` or a gateway in Chromium: browser.py PROFILE

Reads a step from each line, its words separated by tabs, and answers "ok" or what is wrong:

    open URL | click ROW BUTTON | type SELECTOR TEXT | press SELECTOR | see SELECTOR REGEX
    holds SELECTOR VALUE | count SELECTOR N | shot FILE | width PIXELS | fits | quiet
    keys SELECTOR TEXT | key NAME | focus ROW BUTTON | focused REGEX | copy FILE

`type` sets a value, while `keys` types as a keyboard does. `key` presses a key such as TAB or
CONTROL+ENTER. `focused` matches the focused element's "ROW TEXT", or else its id. `copy` writes
what Ctrl-C would copy into a file.
"""

import re
import sys
import time
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys

# The page redraws its rows, which on a busy machine happens between any two calls of the driver.
CLICK = """
const button = document.evaluate(arguments[0], document).iterateNext();
button.scrollIntoView({block: "center"});
const box = button.getBoundingClientRect();
const top = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
if (button.disabled || !button.contains(top)) return false;
button.focus();
if (arguments[1]) button.click();
return true;
"""

FOCUSED = """
const focused = document.activeElement, row = focused.closest("tr");
return row ? `${row.cells[0].textContent} ${focused.textContent}` : focused.id || focused.tagName;
"""

# What reaches beyond the window, or has to be scrolled sideways. Preformatted text may.
TOO_WIDE = """
return [...document.querySelectorAll("html, .scroll:not(pre), dialog, td, button, input, select")]
  .filter((e) => e.getBoundingClientRect().right > innerWidth ||
                 (!e.matches("input") && e.scrollWidth > e.clientWidth + 1))
  .map((e) => e.outerHTML.slice(0, 80));
"""


def find(selector):
    return browser.find_element("css selector", selector)


def step(verb, a="", b=""):
    if verb == "open":
        browser.get("about:blank")
        browser.get(a)
    elif verb in ("click", "focus"):
        path = f"//tr[td[1]='{a}']//button[.='{b}']"
        assert browser.execute_script(CLICK, path, verb == "click"), "not usable"
    elif verb == "focused":
        focused = browser.execute_script(FOCUSED)
        assert re.search(a, focused), focused
    elif verb == "keys":
        find(a).send_keys(b)
    elif verb == "key":
        browser.switch_to.active_element.send_keys(*(getattr(Keys, key) for key in a.split("+")))
    elif verb == "copy":
        Path(a).write_text(browser.execute_script("return `${getSelection()}`"))
    elif verb == "type":
        browser.execute_script(
            "arguments[0].value = arguments[1]; arguments[0].dispatchEvent(new Event('input'))",
            find(a),
            b,
        )
    elif verb == "press":
        find(a).click()
    elif verb == "see":
        assert re.search(b, find(a).text, re.S), find(a).text
    elif verb == "holds":
        assert find(a).get_property("value") == b, find(a).get_property("value")
    elif verb == "count":
        n = len(browser.find_elements("css selector", a))
        assert n == int(b), n
    elif verb == "width":
        size = {"width": int(a), "height": 1000, "deviceScaleFactor": 1, "mobile": False}
        browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", size)
    elif verb == "fits":
        too_wide = browser.execute_script(TOO_WIDE)
        assert not too_wide, too_wide
    elif verb == "shot":
        assert browser.save_screenshot(a)
    else:
        assert verb == "quiet"
        errors.extend(e for e in browser.get_log("browser") if e["source"] != "network")
        assert not errors, errors


def patiently(words):
    deadline = time.monotonic() + 120
    while True:
        try:
            step(*words)
            return "ok"
        except (AssertionError, WebDriverException) as error:
            if time.monotonic() > deadline:
                return repr(str(error))
            time.sleep(0.2)


errors = []
options = webdriver.ChromeOptions()
for option in (
    "headless",
    "no-sandbox",
    "disable-gpu",
    "disable-dev-shm-usage",
    "no-proxy-server",
    "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    "window-size=1280,1000",
    f"user-data-dir={sys.argv[1]}",
):
    options.add_argument(f"--{option}")
options.accept_insecure_certs = True  # the gateway has made its own
options.ignore_local_proxy_environment_variables()
with webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options) as browser:
    for line in sys.stdin:
        print(patiently(line.rstrip("\n").split("\t")), flush=True)
