"""zabbix.py URL plant | use: fill Zabbix with personal data, or work with its masked copy."""

import json
import re
import sys
import urllib.parse
import urllib.request

URL, STEP = sys.argv[1:]
PAGES = ("dashboard.view", "problem.view", "host.list", "latest.view", "user.list", "gui.edit",
         "housekeeping.edit", "mediatype.list", "auditlog.list")
browser = urllib.request.build_opener(
    urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
session = None


def call(method, **params):
    body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params, "auth": session}
    request = urllib.request.Request(
        f"{URL}/api_jsonrpc.php", json.dumps(body).encode(), {"Content-Type": "application/json"})
    answer = json.load(browser.open(request))
    if "error" in answer:
        sys.exit(f"{method}: {answer['error']}")
    return answer["result"]


def add_host(name, **more):
    agent = {"type": 1, "main": 1, "useip": 0, "ip": "", "dns": f"{name}.example", "port": "10050"}
    return call("host.create", host=name, groups=[{"groupid": 2}], interfaces=[agent], **more)


def plant():
    for n in range(12):
        mail = f"planted{n}@mail.example"
        call("user.create", username=f"planted{n}", name="Al", surname="Plantedson", roleid=1,
             passwd="a long secret 1A", usrgrps=[{"usrgrpid": 7}],
             medias=[{"mediatypeid": 1, "sendto": [mail]}])
        add_host(f"planted{n}", description=f"Ask {mail}", inventory_mode=0,
                 tags=[{"tag": "who", "value": "planted"}],
                 macros=[{"macro": "{$PLANTED_KEY}", "value": "planted"}],
                 inventory={"contact": "Al Planted", "poc_1_email": mail, "site_city": "planted"})


def use():
    login = urllib.parse.urlencode({"name": "Admin", "password": "zabbix", "enter": "Sign in"})
    browser.open(f"{URL}/index.php", login.encode())
    for page in PAGES:
        text = browser.open(f"{URL}/zabbix.php?action={page}").read().decode()
        if "Sign out" not in text or re.search('<output class="msg-bad|Fatal error', text):
            sys.exit(f"{page}: {re.findall('(?:msg-bad|Fatal error).{0,600}', text)}")
    triggers = call("trigger.get", hostids=10084, output=["expression"], expandExpression=True)
    if not triggers or "*ERROR*" in json.dumps(triggers):
        sys.exit(f"triggers: {triggers}")
    add_host("another")
    print("an administrator logs in, reads and writes")


session = call("user.login", username="Admin", password="zabbix")
plant() if STEP == "plant" else use()
